// Follows the steps of a backup of data.

import type { BackupStep } from "../../api/contract/storage/volume-backups.ts";
import { createSparseReporter } from "../../client/rollout/step-reporters.ts";
import { formatBytes } from "../../lib/units.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

/** Prints each step, and again while it takes long. `isBrief` leaves out those that are quick. */
export async function* followBackup(
  session: Session,
  steps: AsyncIterable<BackupStep>,
  { isBrief = false } = {},
): AsyncGenerator<BackupStep> {
  const { note } = session;
  const print = createSparseReporter(session);
  const stopped: string[] = [];
  /** What each node is doing, with the latest last. */
  const activities = new Map<string, string>();
  let isDone = false;
  try {
    for await (const each of steps) {
      const { step, node, services = [] } = each;
      isDone = step === "done";
      const activity = describeActivity(each);
      if (step !== "working") activities.delete(node);
      if (activity !== undefined) activities.set(node, activity);
      if (step === "stopping") stopped.push(...services);
      const isNews = isBrief ? step === "stopping" : each.bytes === undefined;
      if (activity && isNews) note(`${activity}\n`);
      else if (!isDone) print([...activities.values()].at(-1) ?? "backing up");
      yield each;
    }
  } finally {
    if (!isDone && stopped.length > 0)
      note(`the cluster restarts ${stopped.join(", ")} automatically. See: skein ps\n`);
  }
  if (!isDone)
    throw new CliError(
      "unreachable",
      "The connection to the daemon was lost during the backup. See: skein backup --status",
    );
}

function describeActivity(each: BackupStep): string | undefined {
  const { step, volume, node, bytes, totalBytes, warning, services = [] } = each;
  if (step === "waiting") return `waiting for ${warning} on ${node}`;
  if (step === "stopping" && services.length > 0)
    return `stopping ${services.join(", ")} on ${node}`;
  if (!["dumping", "staging", "uploading"].includes(step)) return undefined;
  if (bytes === undefined) return `${step} ${volume}`;
  const total =
    totalBytes === undefined ? "" : ` of about ${formatBytes(Math.max(totalBytes, bytes))}`;
  return `${step} ${volume}: ${formatBytes(bytes)}${total}`;
}
