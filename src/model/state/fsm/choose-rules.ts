// Chooses between the state machine of this release and a frozen one.
// See docs/design/consensus.md#frozen-state-machines.

import type { ApplyResult } from "../apply-result.ts";
import type { ClusterState } from "../cluster-state.ts";
import { clusterVersionOf, maxClusterVersion } from "./cluster-version.ts";
import type { Command } from "./command.ts";
import { loadFrozenRules } from "./frozen/load.ts";
import { currentRules, type Rules } from "./rules.ts";
import { minClusterVersion } from "./upgrade-path.ts";

/** A command that sets a higher version is the first one of that version. */
export function chooseRules(state: ClusterState, command: Command | undefined): Rules {
  const setsVersion = command?.kind === "bootstrap" || command?.kind === "raise_rules";
  const requested = setsVersion ? clusterVersionOf(command) : 0;
  const version = Math.max(clusterVersionOf(state), requested);
  return version >= maxClusterVersion ? currentRules : loadFrozenRules(version);
}

/** What a command would do as the next entry of the log, under the rules of the state's version. */
export function preview(state: ClusterState, command: Command): ApplyResult {
  return chooseRules(state, command).apply(state, state.index + 1, command);
}

/** The state as the start barrier will leave it, since this release's queries know no older one. */
export function toOperableState(state: ClusterState): ClusterState {
  // The raise is rejected for a state that has this version or a higher one.
  return preview(state, { kind: "raise_rules", rules: minClusterVersion }).state;
}
