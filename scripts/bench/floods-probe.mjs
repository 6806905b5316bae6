// Loaded into a daemon: at each SIGUSR2 it prints the p99 of its loop's delay since the one before.
import { monitorEventLoopDelay } from "node:perf_hooks";

const resolution = 1;
const delays = monitorEventLoopDelay({ resolution });
delays.enable();
process.on("SIGUSR2", () => {
  console.error(`loop delay ${Math.max(0, delays.percentile(99) / 1e6 - resolution)}`);
  delays.reset();
});
