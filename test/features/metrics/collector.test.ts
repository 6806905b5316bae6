import t from "tap";
import { MetricsCollector } from "../../../src/features/metrics/io/collector.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";

t.test("a result is reused until the nodes take a new sample", async (t) => {
  const clock = new VirtualClock(9_500);
  const { signal } = new AbortController();
  const collector = new MetricsCollector({ call: async () => new Uint8Array(), clock, signal });
  const times: number[] = [];
  for (let round = 0; round < 5; round += 1) {
    times.push((await collector.present([], { signal })).atMs);
    await clock.advance(500);
  }
  t.strictSame(times, [9_500, 9_500, 9_500, 11_000, 11_000]);
});
