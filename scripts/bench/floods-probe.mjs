// Preloaded into a daemon. Each SIGUSR2 prints the p99 event loop delay since the previous one.
import { monitorEventLoopDelay } from "node:perf_hooks";

const resolution = 1;
const delays = monitorEventLoopDelay({ resolution });
delays.enable();
process.on("SIGUSR2", () => {
  console.error(`loop delay ${Math.max(0, delays.percentile(99) / 1e6 - resolution)}`);
  delays.reset();
});
