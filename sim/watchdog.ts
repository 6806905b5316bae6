import type { KillSwitch } from "../src/agent/runtime/kill-switch.ts";
import { Cell, type Clock, silentLogger } from "../src/lib/index.ts";
import {
  type Deadlines,
  startWatchdog,
  type WatchdogClient,
} from "../src/node/fencing/watchdog.ts";

/** Runs the fence watchdog on a host's clock, so that it outlives the daemon. */
export function startSimWatchdog(clock: Clock, listRunning: KillSwitch): WatchdogClient {
  const deadlines = new Cell<Deadlines>(new Map());
  startWatchdog({ deadlines, listRunning, clock, logger: silentLogger });
  return {
    get found() {
      return deadlines.get();
    },
    hold: async (next) => deadlines.set(next),
  };
}
