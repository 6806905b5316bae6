import t from "tap";
import { CongestionWindow } from "../../../src/transport/blobs/congestion-window.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";

const { signal } = new AbortController();

for (const [megabits, roundTripMs, transfers] of [
  [12, 1, 1],
  [12, 30, 8],
  [100, 100, 1],
  [1_000, 1, 8],
] as const) {
  const name = `${transfers} concurrent transfers saturate ${megabits} Mbit/s (${roundTripMs} ms) without delaying heartbeats`;
  await t.test(name, async (t) => {
    const clock = new VirtualClock();
    const window = new CongestionWindow(clock);
    const link = { freeAtMs: 0, busyMs: 0, longestWaitMs: 0 };
    const forMs = 100 * roundTripMs + 500;
    async function transfer() {
      for (;;) {
        const { bytes, settle } = await window.reserve(2 ** 19, { signal });
        const takesMs = bytes / (megabits * 125);
        link.busyMs += takesMs;
        link.freeAtMs = Math.max(link.freeAtMs, clock.monotonic()) + takesMs;
        const waitMs = link.freeAtMs - clock.monotonic();
        link.longestWaitMs = Math.max(link.longestWaitMs, waitMs);
        void clock.sleep(waitMs + roundTripMs, { signal }).then(() => settle("arrived"));
      }
    }
    Array.from({ length: transfers }, transfer);
    await clock.advance(forMs);
    t.ok(link.busyMs > 0.8 * forMs, `busy for ${link.busyMs} of ${forMs} ms`);
    t.ok(link.longestWaitMs < 150 + roundTripMs, `a heartbeat waits ${link.longestWaitMs} ms`);
  });
}
