import t from "tap";
import { WriteLatencyMonitor } from "../../../src/raft/runner/write-latency.ts";

const electionMs = 900;
const minuteMs = 60_000;

t.test("a write is slow above a third of the election timeout", async (t) => {
  const monitor = new WriteLatencyMonitor({ electionMs });
  t.equal(monitor.record(300, 0), false);
  t.equal(monitor.slowMs(0), undefined);
  t.equal(monitor.record(301, 1), true);
  t.equal(monitor.slowMs(1), 301);
});

t.test("slow writes are logged once a minute, and the slowest is reported", async (t) => {
  const monitor = new WriteLatencyMonitor({ electionMs });
  t.equal(monitor.record(400, 0), true);
  t.equal(monitor.record(800, 10), false);
  t.equal(monitor.record(500, minuteMs - 1), false);
  t.equal(monitor.slowMs(minuteMs - 1), 800);
  t.equal(monitor.record(500, minuteMs), true);
});

t.test("a slow write is forgotten after one to two minutes", async (t) => {
  for (const gapMs of [1_000, 10_000, 45_000]) {
    const monitor = new WriteLatencyMonitor({ electionMs });
    monitor.record(400, 0);
    let nowMs = 0;
    const write = () => {
      nowMs += gapMs;
      monitor.record(1, nowMs);
    };
    while (nowMs + gapMs < minuteMs) write();
    t.equal(monitor.slowMs(nowMs), 400, "not yet");
    while (nowMs < 2 * minuteMs + gapMs) write();
    t.equal(monitor.slowMs(nowMs), undefined);
  }
  const idle = new WriteLatencyMonitor({ electionMs });
  idle.record(400, 0);
  t.equal(idle.slowMs(10 * minuteMs), undefined, "also when nothing is written");
});

t.test("a slow write is remembered through the following window", async (t) => {
  const monitor = new WriteLatencyMonitor({ electionMs });
  monitor.record(400, minuteMs);
  const slow = [2 * minuteMs, 3 * minuteMs - 1, 3 * minuteMs].map((nowMs) => monitor.slowMs(nowMs));
  t.strictSame(slow, [400, 400, undefined]);
  t.strictSame(
    [monitor.record(400, 3 * minuteMs), monitor.record(400, 3 * minuteMs)],
    [true, false],
  );
});
