// Runs the loops behind the restore points of releases, with stand-ins for the nodes' disks.

import { type SaveDeps, startSaveLoop } from "../src/features/backups/release-data/save-loop.ts";
import type { DataNodes } from "../src/features/backups/release-data/save-steps.ts";
import { startWitness } from "../src/features/backups/release-data/witness.ts";
import { runWhile } from "../src/lib/run-while.ts";
import { listAwaitingSave } from "../src/model/state/restore-points/progress.ts";
import type { NodeContext } from "../src/node/context.ts";

type Deps = Omit<SaveDeps, "nodes"> & Pick<NodeContext, "self" | "isLeader" | "isSettled">;

const cause = "The disk has no files.";
const withoutDisks: DataNodes = {
  assess: async (_node, places) => places.map(({ volume }) => ({ volume, cause })),
  runStep: () => Promise.reject(new Error(cause)),
  backUp: () => Promise.reject(new Error(cause)),
};

export function startReleaseSaving(deps: Deps, nodes = withoutDisks): AsyncDisposable {
  const { state, isLeader, clock, logger } = deps;
  const running = new AsyncDisposableStack();
  running.use(startWitness(deps));
  running.use(
    runWhile({
      name: "the restore points of releases",
      watch: [state, isLeader],
      isNeeded: () => isLeader.get() && listAwaitingSave(state.get()).length > 0,
      start: async () => startSaveLoop({ ...deps, nodes }),
      clock,
      logger,
    }),
  );
  return running;
}
