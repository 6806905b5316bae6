import { runWhile } from "../../lib/run-while.ts";
import { alertsMinVersion, clusterVersionOf } from "../../model/state/fsm/cluster-version.ts";
import type { NodeContext } from "../../node/context.ts";
import type { RecordLoopDeps } from "./record-loop.ts";

/** Records alerts while this node leads. Other nodes load the detectors with their first query. */
export function startAlertRecorder(
  deps: RecordLoopDeps & Pick<NodeContext, "isLeader">,
): AsyncDisposable {
  const { state, isLeader, clock, logger } = deps;
  return runWhile({
    name: "the recorder of alerts",
    watch: [state, isLeader],
    isNeeded: () => isLeader.get() && clusterVersionOf(state.get()) >= alertsMinVersion,
    start: async () => (await import("./record-loop.ts")).startRecordLoop(deps),
    clock,
    logger,
  });
}
