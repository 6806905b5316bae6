import { setImmediate as nextTurn } from "node:timers/promises";
import t from "tap";
import { disconnectsPerMs, disconnectsPerTurn } from "../../../../src/proxy/io/limits.ts";
import { DisconnectPacer } from "../../../../src/proxy/io/sockets/disconnect-pacer.ts";
import { until } from "../../fixtures/harness.ts";

t.test("a mass disconnect is handled in order, without delaying later single ones", async (t) => {
  const pacer = new DisconnectPacer();
  const burst = Array.from({ length: 200 }, (_, i) => i);
  const countAdmitted = () => burst.filter(() => pacer.admits()).length;
  const handled: number[] = [];
  t.equal(countAdmitted(), disconnectsPerTurn);
  for (const each of burst) pacer.defer(() => handled.push(each));
  pacer.onAccept();
  t.strictSame(handled, [0], "each accept releases one disconnect");
  await nextTurn();
  t.equal(countAdmitted(), 1);
  await until(() => handled.length === burst.length, "all disconnects are handled");
  t.strictSame(handled, burst);
  t.equal(countAdmitted(), disconnectsPerTurn);
});

t.test("the pacer waits while disconnects are still arriving", async (t) => {
  const timers = t.capture(globalThis, "setInterval", () => 0);
  const pacer = new DisconnectPacer();
  const tick = () => timers.calls[0]?.args[0]();
  let handled = 0;
  for (let i = 0; i < 100; i++) {
    pacer.defer(() => handled++);
    tick();
  }
  t.equal(handled, 0);
  tick();
  t.equal(handled, disconnectsPerMs);
});
