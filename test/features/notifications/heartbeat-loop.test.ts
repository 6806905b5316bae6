import t from "tap";
import { startHeartbeatLoop } from "../../../src/features/notifications/heartbeat-loop.ts";
import { Cell, silentLogger } from "../../../src/lib/index.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import {
  type ClusterState,
  type Command,
  maxClusterVersion,
} from "../../../src/model/state/index.ts";
import { WatchedClock } from "../../agent/watched-clock.ts";
import { clusterOf } from "../../builders.ts";

t.test(
  "the heartbeat commits only a failure and its end, and pauses after a restore",
  async (t) => {
    const clock = new WatchedClock();
    const state = new Cell<ClusterState>({ ...clusterOf("n1"), rules: maxClusterVersion });
    const written: (string | undefined)[] = [];
    const submit = async (command: Command) => {
      const result = apply(state.get(), state.get().index + 1, command);
      state.set(result.state);
      written.push(result.state.automations?.heartbeat?.[0]?.status?.failure?.error);
      return result.outcome;
    };
    const record = { kind: "heartbeat", name: "cluster", spec: { intervalMs: 1_000 } } as const;
    await submit({ kind: "put_automation", record });
    let pings = 0;
    await using _loop = startHeartbeatLoop(
      { state, submit, clock, logger: silentLogger },
      async () => {
        pings += 1;
        if (pings >= 3 && pings <= 5) throw new Error("down");
      },
    );
    await clock.advance(5_000);
    t.equal(pings, 8);
    t.strictSame(written, [undefined, "down", undefined]);
    state.set({ ...state.get(), clusterBackup: { isPaused: true, requestedIndex: 0 } });
    await clock.advance(5_000);
    t.equal(pings, 8);
  },
);
