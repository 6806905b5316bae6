import type { Change } from "../../api/contract/index.ts";
import { RolloutError } from "../../client/rollout/errors.ts";
import { messageOf } from "../../lib/index.ts";
import type { Session } from "../session/session.ts";
import { followRollout } from "./follow.ts";

/** Follows the rollouts of a change that spans several namespaces. */
export async function followNamespaces(session: Session, all: readonly Change[]): Promise<void> {
  const failures: unknown[] = [];
  const byNamespace = Map.groupBy(all, (change) => change.namespace);
  for (const [namespace, changes] of byNamespace) {
    if (byNamespace.size > 1) session.note(`namespace ${namespace}:\n`);
    const names = new Set(changes.map(({ name }) => name));
    try {
      await followRollout(session, names, {
        namespace,
        isUpdate: true,
        changes,
        joinsReleases: true,
      });
    } catch (error) {
      failures.push(error);
      // Continue with other namespaces after a failed rollout, but not after other errors.
      const isRolloutFailure = error instanceof RolloutError;
      if (!isRolloutFailure || session.signal.aborted) break;
    }
  }
  const last = failures.pop();
  for (const failure of failures) session.note(`${messageOf(failure)}\n`);
  if (last !== undefined) throw last;
}
