// Backs up all of the cluster's data on request.

import { ApiError } from "../../../api/contract/index.ts";
import type { BackupStep } from "../../../api/contract/storage/volume-backups.ts";
import { type Abortable, codeOf, messageOf } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { pausedMessage } from "../../../model/state/backups/cluster-backup.ts";
import { findUnloadedDump } from "../../../model/state/backups/restored-dump.ts";
import { type VolumeBackup, volumeBackups } from "../../../model/state/backups/volume-backups.ts";
import { describeLoss, locationNodeName } from "../../../model/state/index.ts";
import { batchesOn } from "../batches.ts";
import type { Reporting } from "./backup-deps.ts";
import { type BackupContext, streamSteps } from "./backup-peers.ts";

const maxConcurrentNodes = 8;

/** A failure is the step `failed`, and keeps no other data from its backup. */
export async function* backUpAllData(
  context: BackupContext,
  { signal }: Abortable,
): AsyncGenerator<BackupStep> {
  await context.catchUp({ signal });
  const state = context.state.get();
  if (state.clusterBackup?.isPaused) throw new ApiError("conflict", pausedMessage);
  const byNode = Map.groupBy(volumeBackups(state), ({ location }) => location.nodeId);
  const permits = new Semaphore(maxConcurrentNodes);
  yield* streamSteps(context, "", { signal }, async (reporting) => {
    const uploads = [...byNode].map(async ([node, members]) => {
      using _permit = await permits.acquire(reporting);
      // The backup of a batch's first member includes the others.
      const included = new Set(batchesOn(state, node).flatMap((batch) => batch.members.slice(1)));
      for (const member of members)
        if (!included.has(member)) await backUp(context, member, reporting);
    });
    await Promise.all(uploads);
  });
  yield { step: "done", volume: "", node: context.local.node };
}

async function backUp(
  { state, backups, clock }: BackupContext,
  { volume, location }: VolumeBackup,
  { signal, report }: Reporting,
): Promise<void> {
  const node = locationNodeName(state.get(), location);
  const fail = (warning: string) => report({ step: "failed", volume, node, warning });
  if (location.lost) return fail(describeLoss(state.get(), volume, location));
  const batch = batchesOn(state.get(), location.nodeId).find(({ members }) =>
    members.some((member) => member.volume === volume),
  );
  // Only a request that names the volume says that its dump has been loaded.
  const unloaded = findUnloadedDump(batch?.members ?? [], clock.now());
  if (unloaded !== undefined) return fail(`${volume} was not backed up. ${unloaded}`);
  try {
    for await (const step of backups.backUp(location.nodeId, { volume, init: false }, { signal }))
      if (step.step !== "working") report(step);
  } catch (error) {
    signal.throwIfAborted();
    const cause = messageOf(error);
    // The node's own errors name the data.
    fail(codeOf(error) === "conflict" ? cause : `Cannot back up ${volume}. ${cause}`);
  }
}
