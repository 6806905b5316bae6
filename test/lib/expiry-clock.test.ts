import t from "tap";
import { type ClockAgreement, ClockGuard, stepHoldMs } from "../../src/lib/expiry-clock.ts";

const hourMs = 3_600_000;
const dayMs = 24 * hourMs;
const startMs = 1_000 * dayMs;

function createGuard() {
  const time = { passedMs: 0, errorMs: 0, agreement: "agreed" as ClockAgreement };
  const clock = {
    now: () => startMs + time.passedMs + time.errorMs,
    monotonic: () => time.passedMs,
  };
  const guard = new ClockGuard(clock);
  guard.compareWith(() => time.agreement);
  return { time, clock, guard };
}

t.test("a steady clock is trusted, also after a small correction", async (t) => {
  const { time, clock, guard } = createGuard();
  Object.assign(time, { passedMs: 90 * dayMs, errorMs: 60_000 });
  t.equal(guard.findDoubt(), undefined);
  t.equal(guard.now(), clock.now());
});

t.test("after a step in either direction, time stands still for a day", async (t) => {
  for (const errorMs of [60 * dayMs, -60 * dayMs]) {
    const { time, clock, guard } = createGuard();
    time.errorMs = errorMs;
    const heldMs = Math.min(startMs, clock.now());
    t.match(guard.findDoubt(), /has jumped/);
    t.ok(guard.isSuspect());
    time.passedMs = stepHoldMs - 1;
    t.equal(guard.now(), heldMs);
    time.passedMs = stepHoldMs;
    t.equal(guard.now(), clock.now());
  }
});

t.test("time stands still for as long as clocks disagree, and for another hour", async (t) => {
  const { time, clock, guard } = createGuard();
  Object.assign(time, { agreement: "other_differs", passedMs: 9 * dayMs });
  t.equal(guard.now(), startMs);
  t.notOk(guard.isSuspect(), "its own dates are right");
  Object.assign(time, { agreement: "agreed", passedMs: 9 * dayMs + hourMs - 1 });
  t.match(guard.findDoubt(), /disagree/);
  time.passedMs += 1;
  t.equal(guard.now(), clock.now());
});

t.test("a restart neither ends a doubt nor hides a step", async (t) => {
  const { time, clock, guard } = createGuard();
  const steady = guard.record();
  time.passedMs = 2 * hourMs;
  t.equal(new ClockGuard(clock, steady).findDoubt(), undefined, "ordinary downtime");
  time.errorMs = 60 * dayMs;
  t.equal(new ClockGuard(clock, steady).now(), startMs, "it has booted with a wrong clock");
  t.equal(new ClockGuard(clock, guard.record()).now(), startMs, "it was stepped before");
});
