import { getEventListeners } from "node:events";
import t from "tap";
import { orAborted, withDeadline } from "../../src/raft/deadline.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { outcomeOf, patiently } from "./builders.ts";

const limit = { timeoutMs: 100, reason: new Error("late") };
const hang = ({ signal }: { readonly signal: AbortSignal }) =>
  orAborted(new Promise(() => undefined), signal);

t.test("work is given up at its deadline, or with its caller", async (t) => {
  const [clock, caller] = [new VirtualClock(), new AbortController()];
  const late = outcomeOf(withDeadline(clock, { ...limit, ...patiently }, hang));
  const withdrawn = outcomeOf(withDeadline(clock, { ...limit, signal: caller.signal }, hang));
  caller.abort(new Error("withdrawn"));
  await clock.advance(99);
  t.strictSame([await late(), await withdrawn()], ["waiting", "withdrawn"]);
  await clock.advance(1);
  t.equal(await late(), "late");
});

t.test("work that is done leaves neither a timer nor a listener", async (t) => {
  const clock = new VirtualClock();
  const signal = await withDeadline(clock, { ...limit, ...patiently }, ({ signal }) =>
    orAborted(Promise.resolve(signal), signal),
  );
  await clock.advance(100);
  t.strictSame([signal.aborted, getEventListeners(signal, "abort")], [false, []]);
});

t.test("who has given up before does not hear what came of the work", async (t) => {
  const signal = AbortSignal.abort(new Error("withdrawn"));
  t.equal(await outcomeOf(orAborted(Promise.reject(new Error("failed")), signal))(), "withdrawn");
});
