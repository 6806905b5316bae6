import type { ClusterState, Command } from "../../model/state/index.ts";

/** A committed command, with the cluster state before and after it. */
export type StateTransition = {
  readonly before: ClusterState;
  readonly after: ClusterState;
  readonly command: Command;
};
