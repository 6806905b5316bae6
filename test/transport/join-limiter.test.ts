import t from "tap";
import { JoinLimiter } from "../../src/transport/io/join/join-limiter.ts";

const busy = { code: "busy", message: /Try again in a few seconds/ };

t.test("at most eight joins run concurrently", async (t) => {
  const limiter = new JoinLimiter(() => 0);
  const permits = Array.from({ length: 8 }, () => limiter.acquire());
  t.throws(() => limiter.acquire(), busy);
  permits[3]?.[Symbol.dispose]();
  permits[3] = limiter.acquire();
  t.throws(() => limiter.acquire(), busy, "a rejected join neither takes nor releases a permit");
  for (const permit of permits) permit[Symbol.dispose]();
  for (const permit of Array.from({ length: 8 }, () => limiter.acquire())) permit[Symbol.dispose]();
});

t.test("at most fifty joins start per second", async (t) => {
  let nowMs = 999;
  const limiter = new JoinLimiter(() => nowMs);
  const enterAll = () => {
    for (let entered = 0; entered < 50; entered += 1) limiter.acquire()[Symbol.dispose]();
  };
  enterAll();
  t.throws(() => limiter.acquire(), busy);
  nowMs = 1_000;
  enterAll();
  t.throws(() => limiter.acquire(), busy);
});
