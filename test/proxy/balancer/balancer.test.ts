import t from "tap";
import { Balancer } from "../../../src/proxy/balancer/balancer.ts";
import { EndpointHealth } from "../../../src/proxy/balancer/endpoint-health.ts";
import type { Replica } from "../../../src/proxy/balancer/pool.ts";

function endpoints(...names: readonly string[]): readonly Replica[] {
  return names.map((name) => ({
    taskId: name,
    isLocal: true,
    load: 0,
    health: new EndpointHealth(),
  }));
}

function three(): readonly [Replica, Replica, Replica] {
  const [a, b, c] = endpoints("a", "b", "c");
  if (a === undefined || b === undefined || c === undefined)
    throw new Error("expected three endpoints");
  return [a, b, c];
}

function take(balancer: Balancer<Replica>, count: number, nowMs: number): string {
  return Array.from({ length: count }, () => balancer.next(nowMs)?.taskId ?? "-").join("");
}

t.test("next cycles through all endpoints", async (t) => {
  t.equal(take(new Balancer(endpoints("a", "b", "c"), 1), 7, 0), "bcabcab");
  t.equal(take(new Balancer<Replica>([], 0), 1, 0), "-");
});

t.test("next skips an ejected endpoint and spreads its share evenly", async (t) => {
  const [a, b, c] = three();
  const balancer = new Balancer([a, b, c], 0);
  b.health.recordFailure(0);
  t.equal(take(balancer, 6, 100), "acacac");
});

t.test("an ejected endpoint gets one probe per backoff, and returns after a success", async (t) => {
  const [a, b] = three();
  const balancer = new Balancer([a, b], 0);
  a.health.recordFailure(0);
  t.equal(take(balancer, 3, 260), "abb", "one probe after 250 ms");
  t.equal(take(balancer, 2, 300), "bb", "no second probe during the backoff");
  a.health.recordSuccess(300);
  t.equal(take(balancer, 4, 310), "abab");
});

t.test("the ejection backoff grows from 250 ms to 5 s", async (t) => {
  const health = new EndpointHealth();
  const pauses = Array.from({ length: 7 }, () => {
    health.recordFailure(1000);
    return health.skipUntilMs - 1000;
  });
  t.strictSame(pauses, [250, 500, 1000, 2000, 4000, 5000, 5000]);
});

t.test("next never returns an endpoint that was already tried", async (t) => {
  const all = endpoints("a", "b", "c");
  const balancer = new Balancer(all, 0);
  const tried = new Set<Replica>();
  const order = all.map(() => {
    const next = balancer.next(0, tried);
    if (next !== undefined) tried.add(next);
    return next?.taskId;
  });
  t.strictSame(order.toSorted(), ["a", "b", "c"]);
  t.equal(balancer.next(0, tried), undefined);
});

t.test("if all endpoints are ejected, next picks the one that returns first", async (t) => {
  const [a, b] = three();
  a.health.recordFailure(0);
  a.health.recordFailure(0);
  b.health.recordFailure(0);
  t.equal(new Balancer([a, b], 0).next(10)?.taskId, "b");
});

t.test("the cursor survives a change of endpoints", async (t) => {
  const balancer = new Balancer(endpoints("a", "b", "c"), 0);
  t.equal(take(balancer, 2, 0), "ab");
  balancer.replace(endpoints("x", "y"));
  t.equal(take(balancer, 4, 0), "xyxy");
});

t.test("an ejection ends on time, and a probe starts another of the same length", async (t) => {
  const health = new EndpointHealth();
  health.recordFailure(0);
  health.recordFailure(0);
  t.strictSame([health.isEjected(499), health.isEjected(500)], [true, false]);
  health.recordPick(500);
  t.equal(health.skipUntilMs, 1_000);
  health.recordSuccess(500);
  health.recordFailure(600);
  t.equal(health.skipUntilMs, 850, "a success resets the backoff");
});

t.test("ties between ejected endpoints are broken in round-robin order", async (t) => {
  const all = three();
  for (const { health } of all) health.recordFailure(0);
  const balancer = new Balancer(all, 1);
  t.equal(balancer.next(10)?.taskId, "b");
  t.equal(balancer.next(10, new Set([all[1]]))?.taskId, "c");
  t.equal(balancer.size, 3, "size includes ejected endpoints");
});
