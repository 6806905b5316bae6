// The order of an upgrade of PostgreSQL. See docs/design/storage.md#upgrading-postgresql.

import type { RestoreStep } from "../../api/contract/storage/database-restores.ts";
import type { RestorePhase } from "../../model/state/backups/restore-record.ts";

/** What the run of a restore does for an upgrade. */
type UpgradeActions = {
  /** Records a phase, and waits until the services that it holds have stopped. */
  enter(phase: "dumping" | "replacing" | "starting"): Promise<unknown>;
  runStep(step: RestoreStep): Promise<void>;
  keepPools(): Promise<void>;
  /** Gives the stopped database its new spec. */
  deploy(): Promise<void>;
  awaitDatabases(): Promise<void>;
};

/** Goes on from `phase` until only the end of the restore is left. */
export async function runUpgradePhases(phase: RestorePhase, actions: UpgradeActions) {
  if (phase === "downloading") await actions.runStep("inspect");
  // The old server may have restarted since an earlier dump, and taken writes.
  if (phase === "downloading" || phase === "dumping") {
    await actions.enter("dumping");
    await actions.runStep("probe");
    await actions.runStep("dump");
  }
  // Half of the dump may be in the new files, so a repeated command begins with empty ones.
  await actions.enter("replacing");
  await actions.keepPools();
  await actions.runStep("replace");
  await actions.deploy();
  await actions.enter("starting");
  await actions.runStep("probe");
  await actions.runStep("configure");
  // The dump may need settings that only a start applies, such as `shared_preload_libraries`.
  await actions.enter("replacing");
  await actions.enter("starting");
  await actions.runStep("probe");
  await actions.runStep("load");
  await actions.runStep("compare");
  await actions.awaitDatabases();
}
