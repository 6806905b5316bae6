import { Cell, silentLogger } from "../../src/lib/index.ts";
import {
  type Deadlines,
  startWatchdog,
  type WatchdogClient,
} from "../../src/node/fencing/watchdog.ts";
import type { SimEngine } from "./engine.ts";

/** Runs the fence watchdog on the host's clock. It outlives the daemon, but not a power loss. */
export function startSimWatchdog(engine: SimEngine): WatchdogClient {
  const deadlines = new Cell<Deadlines>(new Map());
  startWatchdog({
    deadlines,
    listRunning: async () => {
      if (!engine.memory.isReachable) throw new Error("the engine is unreachable");
      return engine
        .running()
        .map(({ id, taskId }) => ({ taskId, kill: async () => engine.memory.crash(id, 137) }));
    },
    clock: engine.host.clock,
    logger: silentLogger,
  });
  return {
    get found() {
      return deadlines.get();
    },
    hold: async (next) => deadlines.set(next),
  };
}
