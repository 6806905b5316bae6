import { getEventListeners } from "node:events";
import t from "tap";
import { backoffMs, deadline, isTimeout, raceAbort, withTimeout } from "../../src/lib/index.ts";
import { timeoutSignal } from "../../src/lib/io/system.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { noAbort, trackOutcome } from "../raft/builders.ts";

const limit = { timeoutMs: 100, reason: new Error("late") };
const hang = (signal: AbortSignal) => raceAbort(new Promise(() => undefined), signal);

t.test("withTimeout aborts work at the deadline, or with the caller's signal", async (t) => {
  const [clock, caller] = [new VirtualClock(), new AbortController()];
  const late = trackOutcome(withTimeout(clock, { ...limit, ...noAbort }, hang));
  const withdrawn = trackOutcome(withTimeout(clock, { ...limit, signal: caller.signal }, hang));
  caller.abort(new Error("withdrawn"));
  await clock.advance(99);
  t.strictSame([await late(), await withdrawn()], ["waiting", "withdrawn"]);
  await clock.advance(1);
  t.equal(await late(), "late");
});

t.test("finished work leaves no timer or listener", async (t) => {
  const clock = new VirtualClock();
  const signal = await withTimeout(clock, { ...limit, ...noAbort }, (signal) =>
    raceAbort(Promise.resolve(signal), signal),
  );
  await clock.advance(100);
  t.strictSame([signal.aborted, getEventListeners(signal, "abort")], [false, []]);
});

t.test("raceAbort with an aborted signal ignores the work's failure", async (t) => {
  const signal = AbortSignal.abort(new Error("withdrawn"));
  t.equal(
    await trackOutcome(raceAbort(Promise.reject(new Error("failed")), signal))(),
    "withdrawn",
  );
});

t.test("a deadline aborts on time, with its duration in the message", async (t) => {
  const clock = new VirtualClock();
  using bounded = deadline(clock, { timeoutMs: 100, signal: new AbortController().signal });
  await clock.advance(99);
  t.equal(bounded.signal.aborted, false);
  await clock.advance(1);
  t.equal(bounded.signal.reason.message, "Timed out after 0.1 s.");
});

t.test("a deadline aborts with its parent signal, even one that is already aborted", async (t) => {
  const stopping = new AbortController();
  const [clock, options] = [new VirtualClock(), { timeoutMs: 100, signal: stopping.signal }];
  using before = deadline(clock, options);
  stopping.abort("stopped");
  using after = deadline(clock, options);
  t.strictSame([before.signal.reason, after.signal.reason], ["stopped", "stopped"]);
});

t.test("a disposed deadline never aborts", async (t) => {
  const [clock, stopping] = [new VirtualClock(), new AbortController()];
  const bounded = deadline(clock, { timeoutMs: 100, signal: stopping.signal });
  bounded[Symbol.dispose]();
  await clock.advance(100);
  stopping.abort();
  t.equal(bounded.signal.aborted, false);
});

t.test("finished work leaves no listener on a long-lived signal", async (t) => {
  const { signal } = new AbortController();
  const options = { timeoutMs: 100, signal };
  await withTimeout(new VirtualClock(), options, async () => undefined);
  await t.rejects(withTimeout(new VirtualClock(), options, () => Promise.reject(new Error("no"))));
  t.strictSame(getEventListeners(signal, "abort"), []);
});

t.test("isTimeout distinguishes expiry from cancellation", async (t) => {
  const clock = new VirtualClock();
  using expired = deadline(clock, { timeoutMs: 1, ...noAbort });
  await clock.advance(1);
  t.ok(isTimeout(expired.signal.reason));
  const cancelled = timeoutSignal(60_000, AbortSignal.abort());
  t.strictSame([cancelled.aborted, isTimeout(cancelled.reason)], [true, false]);
});

t.test("backoff grows by its factor and stays at the cap", async (t) => {
  const delays = (factor: number) =>
    [0, 1, 2, 5_000].map((retry) => backoffMs(retry, { initialMs: 100, maxMs: 500, factor }));
  t.strictSame(delays(2), [100, 200, 400, 500]);
  t.strictSame(delays(4), [100, 400, 500, 500]);
});
