// Backs up all of the cluster's data on request.

import { ApiError } from "../../../api/contract/index.ts";
import type { BackupStep } from "../../../api/contract/storage/volume-backups.ts";
import { type Abortable, codeOf, messageOf } from "../../../lib/index.ts";
import { Semaphore } from "../../../lib/semaphore.ts";
import { pausedMessage } from "../../../model/state/backups/cluster-backup.ts";
import { listProjects, type Project } from "../batches.ts";
import type { Reporting } from "./backup-deps.ts";
import { type BackupContext, streamSteps } from "./backup-peers.ts";

const maxConcurrentProjects = 8;

/** A failure is the step `failed`, and keeps no other data from its backup. */
export async function* backUpAllData(
  context: BackupContext,
  { signal }: Abortable,
): AsyncGenerator<BackupStep> {
  await context.catchUp({ signal });
  const state = context.state.get();
  if (state.clusterBackup?.isPaused) throw new ApiError("conflict", pausedMessage);
  const permits = new Semaphore(maxConcurrentProjects);
  yield* streamSteps(context, "", { signal }, async (reporting) => {
    // Projects that begin with one node would only wait for each other.
    const byNode = Map.groupBy(
      listProjects(state),
      ({ batches }) => batches.map(({ node }) => node).sort()[0],
    );
    const uploads = [...byNode.values()].map(async (projects) => {
      using _permit = await permits.acquire(reporting);
      for (const project of projects) await backUp(context, project, reporting);
    });
    await Promise.all(uploads);
  });
  yield { step: "done", volume: "", node: context.local.node };
}

async function backUp(
  { backups, self }: BackupContext,
  { name, members }: Project,
  { signal, report }: Reporting,
): Promise<void> {
  const request = { volume: members[0]?.volume ?? "", init: false, isForProject: true };
  let hasFailedStep = false;
  try {
    for await (const step of backups.backUp(self, request, { signal })) {
      hasFailedStep ||= step.step === "failed";
      if (step.step !== "working") report(step);
    }
  } catch (error) {
    signal.throwIfAborted();
    // That error repeats the steps.
    if (hasFailedStep && codeOf(error) === "conflict") return;
    report({
      step: "failed",
      volume: name,
      warning: `Cannot back up ${name}. ${messageOf(error)}`,
    });
  }
}
