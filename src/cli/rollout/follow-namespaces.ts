import type { Change } from "../../api/contract/index.ts";
import { RolloutError } from "../../features/services/io/rollout/errors.ts";
import { messageOf } from "../../lib/index.ts";
import type { Session } from "../session/session.ts";
import { followRollout } from "./follow.ts";

/** Follows the roll-outs of one change that concerns several namespaces. */
export async function followNamespaces(session: Session, all: readonly Change[]): Promise<void> {
  const failures: unknown[] = [];
  const byNamespace = Map.groupBy(all, (change) => change.namespace);
  for (const [namespace, changes] of byNamespace) {
    if (byNamespace.size > 1) session.note(`namespace ${namespace}:\n`);
    const names = new Set(changes.map(({ name }) => name));
    try {
      await followRollout(session, names, { namespace, isUpdate: true, changes });
    } catch (error) {
      failures.push(error);
      // The others are worth to wait for all the same, unless nobody can say how they are.
      const isOfServices = error instanceof RolloutError;
      if (!isOfServices || session.signal.aborted) break;
    }
  }
  const last = failures.pop();
  for (const failure of failures) session.note(`${messageOf(failure)}\n`);
  if (last !== undefined) throw last;
}
