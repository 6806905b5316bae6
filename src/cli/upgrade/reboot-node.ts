// The steps of a rolling reboot: waiting for the cluster, rebooting a node, and awaiting its return.

import type { RebootBlocker, RebootPlan } from "../../api/contract/cluster/reboot.ts";
import { isIgnorable, withoutIgnored } from "../../features/nodes/reboot/ignore.ts";
import { type Abortable, codeOf, messageOf } from "../../lib/index.ts";
import { formatDuration } from "../../lib/units.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { finalCodes, retryDuringRestart } from "./retry.ts";

export type RebootSettings = { readonly waitMs: number; readonly ignore: readonly string[] };

/** Each poll asks every node. */
const intervalMs = 1_000;

/** Waits until all nodes, standbys and services are ready, and says once what it waits for. */
export async function awaitRecovery(session: Session, settings: RebootSettings): Promise<void> {
  const noted = new Set<string>();
  await poll(session, settings, "The cluster was not ready", async (options) => {
    const status = await session.client.call("getRebootStatus", options);
    const blockers = withoutIgnored(status.blockers, settings.ignore);
    for (const { name, message } of blockers) {
      if (!noted.has(name)) session.note(`waiting: ${message}\n`);
      noted.add(name);
    }
    if (blockers.length > 0) throw new Error(describeBlockers(blockers));
  });
}

export function describeBlockers(blockers: readonly RebootBlocker[]): string {
  const causes = blockers.map(({ message }) => message).join("; ");
  if (!blockers.every(isIgnorable)) return `${causes}. See: skein status`;
  return `${causes}. To go on regardless, add --ignore ${blockers.map(({ name }) => name).join(",")}`;
}

/** The node checks the cluster again, so this also waits for another operator's reboot. */
export async function startReboot(
  session: Session,
  { name, bootId }: RebootPlan,
  settings: RebootSettings,
): Promise<void> {
  const request = { params: { node: name }, body: { bootId, ignore: [...settings.ignore] } };
  await poll(session, settings, `${name} did not confirm its reboot`, async ({ signal }) => {
    await session.client.call("rebootNode", { ...request, signal });
  });
}

/** Waits until the node's daemon responds from a new boot. */
export async function awaitBoot(
  session: Session,
  { name, bootId }: RebootPlan,
  settings: RebootSettings,
): Promise<void> {
  await poll(session, settings, `${name} did not come back`, async (options) => {
    const { nodes } = await session.client.call("getRebootStatus", options);
    const node = nodes.find((candidate) => candidate.name === name);
    if (node !== undefined && node.bootId !== bootId) return;
    const cause = node ? "its host has not shut down" : "its daemon does not respond";
    throw new Error(`${cause}. Check its console, and run there: sudo journalctl -u skein`);
  });
}

async function poll(
  session: Session,
  { waitMs }: RebootSettings,
  failure: string,
  attempt: (options: Abortable) => Promise<void>,
): Promise<void> {
  const final = [...finalCodes, "conflict", "invalid"];
  try {
    await retryDuringRestart(session, { withinMs: waitMs, intervalMs, final }, attempt);
  } catch (cause) {
    if (final.includes(codeOf(cause) ?? "")) throw cause;
    const message = `${failure} within ${formatDuration(waitMs)}: ${messageOf(cause)}`;
    throw new CliError("timed_out", message, { cause });
  }
}
