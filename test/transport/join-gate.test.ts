import t from "tap";
import { JoinGate } from "../../src/transport/io/join/join-gate.ts";

const busy = { code: "busy", message: /Try again in a few seconds/ };

t.test("some machines join at a time, the next when one is done", async (t) => {
  const gate = new JoinGate(() => 0);
  const places = Array.from({ length: 8 }, () => gate.enter());
  t.throws(() => gate.enter(), busy);
  places[3]?.[Symbol.dispose]();
  places[3] = gate.enter();
  t.throws(() => gate.enter(), busy, "the refused one has taken no place, and given none back");
  for (const place of places) place[Symbol.dispose]();
  for (const place of Array.from({ length: 8 }, () => gate.enter())) place[Symbol.dispose]();
});

t.test("and some in a second, however quick they are", async (t) => {
  let nowMs = 999;
  const gate = new JoinGate(() => nowMs);
  const enterAll = () => {
    for (let entered = 0; entered < 50; entered += 1) gate.enter()[Symbol.dispose]();
  };
  enterAll();
  t.throws(() => gate.enter(), busy);
  nowMs = 1_000;
  enterAll();
  t.throws(() => gate.enter(), busy);
});
