// Waits between the phases and waves of a sync.

import { DeployError } from "../../../api/client/deploy-context.ts";
import { findRolloutOutcome } from "../../../api/views/source-rollout.ts";
import type { Abortable } from "../../../lib/index.ts";
import { formatResource } from "../../../model/state/automation/source-inventory.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { FactsSource } from "../../../node/facts.ts";
import { type DesiredObject, runOnceKinds } from "./desired-objects.ts";
import type { SyncProgress } from "./sync-progress.ts";

/** An outcome also depends on the time, so there is no event to wait for. */
const pollMs = 500;

/** Resolves when the Jobs among `earlier` have completed, and its other workloads have rolled out. */
export async function awaitWorkloads(
  { facts, clock }: FactsSource & Pick<NodeContext, "clock">,
  { progress, signal }: Abortable & { readonly progress: SyncProgress },
  earlier: readonly DesiredObject[],
): Promise<void> {
  const outcomeOf = (target: DesiredObject) => {
    const service = progress.findLive(target)?.service;
    return service ? findRolloutOutcome(facts(), service) : "failed";
  };
  let awaited = earlier.filter((target) => progress.findLive(target)?.service);
  for (;;) {
    awaited = awaited.filter((target) => outcomeOf(target) !== "succeeded");
    if (awaited.length === 0) return;
    const failed = awaited.filter((target) => outcomeOf(target) === "failed");
    // Once a failed Job is deleted or has expired, it must run again instead of counting as done.
    for (const target of failed)
      if (runOnceKinds.includes(target.kind)) progress.invalidate(target);
    await progress.save();
    if (failed.length > 0)
      throw new DeployError(
        "conflict",
        `Later waves are not applied, because ${failed.map(formatResource).join(", ")} failed. Push a fix, or delete a failed Job to run it again.`,
      );
    if (progress.isSuperseded)
      throw new DeployError(
        "conflict",
        `A newer commit arrived during the wait for ${awaited.map(formatResource).join(", ")}. It is synced next.`,
      );
    await clock.sleep(pollMs, { signal });
  }
}
