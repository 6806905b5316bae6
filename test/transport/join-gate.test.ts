import t from "tap";
import { JoinLimiter } from "../../src/transport/io/join/join-gate.ts";

const busy = { code: "busy", message: /Try again in a few seconds/ };

t.test("at most eight joins run concurrently", async (t) => {
  const gate = new JoinLimiter(() => 0);
  const places = Array.from({ length: 8 }, () => gate.acquire());
  t.throws(() => gate.acquire(), busy);
  places[3]?.[Symbol.dispose]();
  places[3] = gate.acquire();
  t.throws(() => gate.acquire(), busy, "a rejected join neither takes nor releases a permit");
  for (const place of places) place[Symbol.dispose]();
  for (const place of Array.from({ length: 8 }, () => gate.acquire())) place[Symbol.dispose]();
});

t.test("at most fifty joins start per second", async (t) => {
  let nowMs = 999;
  const gate = new JoinLimiter(() => nowMs);
  const enterAll = () => {
    for (let entered = 0; entered < 50; entered += 1) gate.acquire()[Symbol.dispose]();
  };
  enterAll();
  t.throws(() => gate.acquire(), busy);
  nowMs = 1_000;
  enterAll();
  t.throws(() => gate.acquire(), busy);
});
