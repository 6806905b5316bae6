import { setImmediate as nextTurn } from "node:timers/promises";
import t from "tap";
import { disconnectsPerMs, disconnectsPerTurn } from "../../../../src/proxy/io/limits.ts";
import { DisconnectPacer } from "../../../../src/proxy/io/sockets/departures.ts";
import { until } from "../../fixtures/rig.ts";

t.test("a mass disconnect is handled in order, without delaying later single ones", async (t) => {
  const departures = new DisconnectPacer();
  const crowd = Array.from({ length: 200 }, (_, i) => i);
  const admitted = () => crowd.filter(() => departures.admits()).length;
  const gone: number[] = [];
  t.equal(admitted(), disconnectsPerTurn);
  for (const each of crowd) departures.defer(() => gone.push(each));
  departures.onAccept();
  t.strictSame(gone, [0], "each accept releases one disconnect");
  await nextTurn();
  t.equal(admitted(), 1);
  await until(() => gone.length === crowd.length, "all disconnects are handled");
  t.strictSame(gone, crowd);
  t.equal(admitted(), disconnectsPerTurn);
});

t.test("the pacer waits while disconnects are still arriving", async (t) => {
  const timers = t.capture(globalThis, "setInterval", () => 0);
  const departures = new DisconnectPacer();
  const tick = () => timers.calls[0]?.args[0]();
  let gone = 0;
  for (let i = 0; i < 100; i++) {
    departures.defer(() => gone++);
    tick();
  }
  t.equal(gone, 0);
  tick();
  t.equal(gone, disconnectsPerMs);
});
