// Checks the reason codes of stopped tasks, before and after the cluster version is raised.

import {
  clusterVersionOf,
  stopCodesMinVersion,
} from "../../src/model/state/fsm/cluster-version.ts";
import type { ClusterState, Task } from "../../src/model/state/index.ts";

export class StopRecordChecker {
  /** The first index that is known to have a cluster version with codes. */
  #codedFromIndex = Number.POSITIVE_INFINITY;

  onState(state: ClusterState): void {
    if (mayHaveCodes(state)) this.#codedFromIndex = Math.min(this.#codedFromIndex, state.index);
  }

  /** Returns what is wrong with a task that has just changed. */
  findProblem(state: ClusterState, task: Task): string | undefined {
    const { stopRecord, result, createdAtIndex = 0 } = task;
    if (!mayHaveCodes(state)) {
      const hasCodes = stopRecord !== undefined || result?.failure !== undefined;
      return hasCodes ? "has codes that the nodes of the older release lack" : undefined;
    }
    // An older task may have ended by a plan from before the raise.
    if (createdAtIndex > this.#codedFromIndex) {
      if (task.desired === "stopped" && stopRecord === undefined) return "stopped without a code";
      if (result?.message && result.failure === undefined) return "failed without a code";
    }
    return undefined;
  }
}

/** Independent of the code under test, which could be wrong about the version. */
function mayHaveCodes(state: ClusterState): boolean {
  return clusterVersionOf(state) >= stopCodesMinVersion;
}
