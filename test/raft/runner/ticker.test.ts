import t, { type Test } from "tap";
import { Ticker } from "../../../src/raft/runner/ticker.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";

const tickMs = 100;

/** Runs a ticker on a repeating countdown of `every` ticks, like a leader's heartbeat timer. */
function countdown(t: Test, every: number, { lateTicks = 1 } = {}) {
  const clock = new VirtualClock(0);
  const stop = new AbortController();
  const firedAt: number[] = [];
  let [left, counted, sleeps, frozenMs, period] = [1, 0, 0, 0, every];
  const ticker = new Ticker({
    clock: {
      now: () => clock.now(),
      monotonic: () => clock.monotonic() + frozenMs,
      sleep: (ms, options) => {
        sleeps += 1;
        return clock.sleep(ms, options);
      },
    },
    tickMs,
    tick: () => {
      counted += 1;
      left -= 1;
      if (left > 0) return;
      firedAt.push(clock.monotonic() + frozenMs);
      left = period;
    },
    ticksUntilDue: () => left,
    lateTicks: () => lateTicks,
  });
  const running = ticker.run(stop.signal);
  t.teardown(async () => {
    stop.abort();
    await running;
  });
  return {
    clock,
    ticker,
    firedAt,
    counted: () => counted,
    sleeps: () => sleeps,
    freeze: (ms: number) => {
      frozenMs += ms;
    },
    restart: (ticks: number) => {
      [left, period] = [ticks, ticks];
    },
  };
}

t.test("Ticker sleeps until the due tick and then delivers the idle ones", async (t) => {
  const { clock, firedAt, counted, sleeps } = countdown(t, 5);
  await clock.advance(2_000);
  t.strictSame(firedAt, [0, 500, 1_000, 1_500, 2_000]);
  t.equal(counted(), 21);
  t.equal(sleeps(), 5);
});

t.test("after catchUp, a new timeout is measured from now", async (t) => {
  const { clock, ticker, firedAt, restart, counted } = countdown(t, 20);
  await clock.advance(1_000);
  ticker.catchUp();
  t.equal(counted(), 11);
  restart(12);
  await clock.advance(1_100);
  t.strictSame(firedAt, [0], "earlier time does not count");
  await clock.advance(100);
  t.strictSame(firedAt, [0, 2_200]);
});

t.test("catchUp never delivers the due tick", async (t) => {
  const { ticker, firedAt, freeze } = countdown(t, 5);
  freeze(10_000);
  ticker.catchUp();
  t.strictSame(firedAt, [0]);
});

t.test("reschedule wakes the ticker for an earlier deadline", async (t) => {
  const { clock, ticker, firedAt, restart } = countdown(t, 20);
  await clock.advance(300);
  ticker.catchUp();
  restart(2);
  ticker.reschedule();
  await clock.advance(200);
  t.strictSame(firedAt, [0, 500]);
});

t.test(
  "after a stall, the due tick waits for pending input unless late ticks are allowed",
  async (t) => {
    for (const lateTicks of [5, 0]) {
      const { clock, firedAt, freeze } = countdown(t, 5, { lateTicks });
      await clock.advance(400);
      freeze(7_000);
      await clock.advance(100);
      t.strictSame(firedAt, lateTicks > 0 ? [0, 7_500] : [0]);
      await clock.advance(100);
      t.strictSame(firedAt, lateTicks > 0 ? [0, 7_500] : [0, 7_600]);
    }
  },
);

t.test("the due tick also waits if catchUp runs first after a stall", async (t) => {
  const { clock, ticker, firedAt, freeze } = countdown(t, 5, { lateTicks: 0 });
  await clock.advance(450);
  freeze(7_000);
  ticker.catchUp();
  await clock.advance(50);
  t.strictSame(firedAt, [0]);
  await clock.advance(50);
  t.strictSame(firedAt, [0, 7_550]);
});

t.test("Ticker makes up for ticks that are each slightly late", async (t) => {
  const { clock, firedAt, freeze, counted } = countdown(t, 1, { lateTicks: 5 });
  for (let round = 0; round < 4; round += 1) {
    freeze(150);
    await clock.advance(100);
  }
  t.equal(counted(), 1 + 4 * 2);
  t.equal(firedAt.length, 9);
});

t.test("reschedule does not wake the ticker without an earlier deadline", async (t) => {
  const { clock, ticker, sleeps } = countdown(t, 5);
  ticker.reschedule();
  await clock.advance(100);
  t.equal(sleeps(), 1);
});

t.test("a timer that fires slightly early still delivers its tick", async (t) => {
  for (const [earlyMs, atMs] of [
    [5, 495],
    [15, 500],
  ] as const) {
    const { clock, firedAt, freeze } = countdown(t, 5, { lateTicks: 0 });
    freeze(-earlyMs);
    await clock.advance(600);
    t.strictSame(firedAt, [0, atMs]);
  }
});

t.test("catchUp does not delay a tick that is on time, next, or allowed to be late", async (t) => {
  for (const [every, lateTicks, frozenMs] of [
    [5, 0, 1],
    [1, 0, 700],
    [5, 5, 700],
  ] as const) {
    const { clock, ticker, firedAt, freeze } = countdown(t, every, { lateTicks });
    await clock.advance(every * tickMs - 1);
    freeze(frozenMs);
    ticker.catchUp();
    await clock.advance(1);
    t.strictSame(firedAt, [0, every * tickMs + frozenMs]);
  }
});
