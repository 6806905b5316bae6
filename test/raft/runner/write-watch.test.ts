import t from "tap";
import { WriteLatencyMonitor } from "../../../src/raft/runner/write-watch.ts";

const electionMs = 900;
const minuteMs = 60_000;

t.test("a write is slow above a third of the election timeout", async (t) => {
  const watch = new WriteLatencyMonitor({ electionMs });
  t.equal(watch.record(300, 0), false);
  t.equal(watch.slowMs(0), undefined);
  t.equal(watch.record(301, 1), true);
  t.equal(watch.slowMs(1), 301);
});

t.test("slow writes are logged once a minute, and the slowest is reported", async (t) => {
  const watch = new WriteLatencyMonitor({ electionMs });
  t.equal(watch.record(400, 0), true);
  t.equal(watch.record(800, 10), false);
  t.equal(watch.record(500, minuteMs - 1), false);
  t.equal(watch.slowMs(minuteMs - 1), 800);
  t.equal(watch.record(500, minuteMs), true);
});

t.test("a slow write is forgotten after one to two minutes", async (t) => {
  for (const gapMs of [1_000, 10_000, 45_000]) {
    const watch = new WriteLatencyMonitor({ electionMs });
    watch.record(400, 0);
    let nowMs = 0;
    const write = () => {
      nowMs += gapMs;
      watch.record(1, nowMs);
    };
    while (nowMs + gapMs < minuteMs) write();
    t.equal(watch.slowMs(nowMs), 400, "not yet");
    while (nowMs < 2 * minuteMs + gapMs) write();
    t.equal(watch.slowMs(nowMs), undefined);
  }
  const idle = new WriteLatencyMonitor({ electionMs });
  idle.record(400, 0);
  t.equal(idle.slowMs(10 * minuteMs), undefined, "also when nothing is written");
});

t.test("a slow write is remembered through the following window", async (t) => {
  const watch = new WriteLatencyMonitor({ electionMs });
  watch.record(400, minuteMs);
  const slow = [2 * minuteMs, 3 * minuteMs - 1, 3 * minuteMs].map((nowMs) => watch.slowMs(nowMs));
  t.strictSame(slow, [400, 400, undefined]);
  t.strictSame([watch.record(400, 3 * minuteMs), watch.record(400, 3 * minuteMs)], [true, false]);
});
