import t from "tap";
import { FairQueue } from "../../src/proxy/fair-queue.ts";

/** Runs 20 busy senders over a modelled path, and measures the last 20 of 40 simulated seconds. */
function simulate(bytesPerMs: number, roundTripAt: (nowMs: number) => number) {
  const [fromMs, untilMs] = [20_000, 40_000];
  const acks: number[] = [];
  let [nowMs, idleAtMs, backlogBytes] = [0, 0, 0];
  const queue = new FairQueue(() => acks.push(Math.max(nowMs, idleAtMs) + roundTripAt(nowMs)));
  const senders = Array.from({ length: 20 }, () => ({
    unsentBytes: Number.POSITIVE_INFINITY,
    sent: 0,
    takeTurn(bytes: number) {
      idleAtMs = Math.max(nowMs, idleAtMs) + bytes / bytesPerMs;
      if (nowMs < fromMs) return bytes;
      this.sent += bytes;
      backlogBytes += bytes * (idleAtMs - nowMs) * bytesPerMs;
      return bytes;
    },
  }));
  for (const sender of senders) queue.add(sender, nowMs);
  while (nowMs < untilMs) {
    nowMs = acks.shift() ?? untilMs;
    queue.onAck(nowMs);
  }
  const shares = senders.map(({ sent }) => sent);
  const total = shares.reduce((sum, each) => sum + each);
  return {
    utilization: total / (bytesPerMs * (untilMs - fromMs)),
    fairness: Math.min(...shares) / Math.max(...shares),
    meanBacklogBytes: backlogBytes / total,
  };
}

for (const [bytesPerMs, roundTripMs] of [
  [250, 80],
  [2_500, 40],
  [12_500, 200],
  [25_000, 0.2],
] as const) {
  t.test(
    `senders share ${bytesPerMs} kB/s at ${roundTripMs} ms evenly, with a short backlog`,
    async (t) => {
      const { utilization, fairness, meanBacklogBytes } = simulate(bytesPerMs, () => roundTripMs);
      t.ok(utilization > 0.85, `utilization ${utilization}`);
      t.ok(fairness > 0.9, `fairness ${fairness}`);
      t.ok(meanBacklogBytes < 75 * bytesPerMs, `backlog ${meanBacklogBytes}`);
    },
  );
}

t.test("the window recovers when the path becomes longer", async (t) => {
  const { utilization } = simulate(2_500, (nowMs) => (nowMs < 3_000 ? 10 : 150));
  t.ok(utilization > 0.85, `utilization ${utilization}`);
});

t.test("a fast link needs no checkpoints until it slows down", async (t) => {
  let checkpoints = 0;
  const queue = new FairQueue(() => checkpoints++);
  const sender = { unsentBytes: 60_000, takeTurn: (bytes: number) => bytes };
  const send = (fromMs: number, gapMs: number) => {
    checkpoints = 0;
    for (let i = 0; i < 200; i += 1) {
      const nowMs = fromMs + i * gapMs;
      queue.add(sender, nowMs);
      while (queue.onAck(nowMs + 0.5));
    }
    return checkpoints > 0;
  };
  t.strictSame([send(0, 1), send(200, 1), send(400, 10)], [true, false, true]);
});

t.test("an ack without a checkpoint is rejected", async (t) => {
  t.notOk(new FairQueue(() => undefined).onAck(0));
});
