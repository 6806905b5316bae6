import t from "tap";
import { deadline } from "../../src/gossip/deadline.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";

t.test("a deadline ends at its time, and says how long it was", async (t) => {
  const clock = new VirtualClock();
  using bounded = deadline(100, { clock, signal: new AbortController().signal });
  await clock.advance(99);
  t.equal(bounded.signal.aborted, false);
  await clock.advance(1);
  t.equal(bounded.signal.reason.message, "no answer within 100 ms");
});

t.test("a deadline ends with its signal, also with one that had ended before", async (t) => {
  const stopping = new AbortController();
  const options = { clock: new VirtualClock(), signal: stopping.signal };
  using before = deadline(100, options);
  stopping.abort("stopped");
  using after = deadline(100, options);
  t.strictSame([before.signal.reason, after.signal.reason], ["stopped", "stopped"]);
});

t.test("a deadline that was disposed of follows neither its clock nor its signal", async (t) => {
  const [clock, stopping] = [new VirtualClock(), new AbortController()];
  const bounded = deadline(100, { clock, signal: stopping.signal });
  bounded[Symbol.dispose]();
  await clock.advance(100);
  stopping.abort();
  t.equal(bounded.signal.aborted, false);
});
