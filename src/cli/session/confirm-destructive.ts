import type { ServiceView } from "../../api/contract/index.ts";
import { describeCluster } from "../../client/deploy/check-cluster.ts";
import { pluralize } from "../../lib/index.ts";
import { confirm, type YesFlag } from "./confirm.ts";
import type { Session } from "./session.ts";

/**
 * Asks for confirmation before a destructive action. Skipped with `--yes`, without a TTY, or when
 * nothing would be affected.
 */
export async function confirmDestructive(
  session: Session,
  { yes }: YesFlag,
  /** Completes "this …", for example `removes`. */
  verb: string,
  listAffected: () => Promise<readonly string[]> | readonly string[],
): Promise<void> {
  if (yes || session.ask === undefined) return;
  const lines = (await listAffected()).map((line) => `  ${line}\n`);
  if (lines.length === 0) return;
  const status = await session.client.call("status", { signal: session.signal });
  const preview = `In ${describeCluster(status)} this ${verb}:\n${lines.join("")}`;
  await confirm(session, { preview, question: "Continue?" });
}

export function describeAffectedService({ namespace, name, running }: ServiceView): string {
  return `service ${namespace}/${name}, with ${pluralize(running, "running task")}`;
}
