import { Cell, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import type { Command } from "../../../src/model/state/index.ts";
import { WatchedClock } from "../../agent/watched-clock.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { leaderStatus } from "../alerts/alert-harness.ts";

/** What the notification loops need of the leader of a healthy cluster, in virtual time. */
export function createLeader() {
  const world = new FakeCluster(["n1", "n2", "n3"]);
  const state = new Cell(world.state);
  return {
    self: nodeId("n1"),
    state,
    observations: new Cell(world.observations),
    isLeader: new Cell(true),
    raft: {
      status: new Cell({
        ...leaderStatus,
        votersOutgoing: [],
        isSettled: true,
        slowWriteMs: undefined,
        feeder: undefined,
      }),
      barrier: async () => state.get().index,
    },
    submit: async (command: Command) => {
      const result = apply(state.get(), state.get().index + 1, command);
      state.set(result.state);
      return result.outcome;
    },
    clock: new WatchedClock(),
    logger: silentLogger,
  };
}
