import t from "tap";
import { serviceKey } from "../../../src/lib/index.ts";
import { affinityToken, StickyCookie } from "../../../src/proxy/balancer/affinity.ts";
import { Balancer } from "../../../src/proxy/balancer/balancer.ts";
import { ConnectionPins } from "../../../src/proxy/balancer/connection-pins.ts";
import { EndpointHealth } from "../../../src/proxy/balancer/endpoint-health.ts";
import type { Balancing } from "../../../src/proxy/route-table.ts";

const now = 1_000_000;
const replica = (taskId: string, sinceMs = 0) => ({
  taskId,
  isLocal: false,
  load: 0,
  health: new EndpointHealth(sinceMs),
});
type Fake = ReturnType<typeof replica>;
const three = () => [replica("a"), replica("b"), replica("c")] as const;
const connection = (address = "10.0.0.1") => ({ address, pins: new ConnectionPins() });
const times = <T>(length: number, make: (i: number) => T) =>
  Array.from({ length }, (_, i) => make(i));
const share = (all: readonly unknown[], one: Fake) =>
  all.filter((each) => each === one).length / all.length;
const isNear = (value: number, expected: number) => Math.abs(value - expected) <= 0.02;

function createBalancer(replicas: readonly Fake[], balancing: Balancing = {}, start = 0) {
  const balancer = new Balancer<Fake>([], start);
  balancer.replace(replicas, { service: serviceKey("shop", "web"), balancing });
  return balancer;
}

const picks = (balancer: Balancer<Fake>, nowMs = now) => times(3_000, () => balancer.next(nowMs));

/** Returns each replica's load after `count` requests that never finish. */
function pileUp(replicas: readonly Fake[], count: number, balancing?: Balancing) {
  const balancer = createBalancer(replicas, balancing);
  for (let i = 0; i < count; i += 1) (balancer.next(now) ?? replica("")).load += 1;
  return replicas.map(({ load }) => load);
}

t.test("a loaded replica is avoided, except with the round-robin strategy", async (t) => {
  const all = three();
  all[1].load = 3;
  t.equal(share(picks(createBalancer(all)), all[1]), 0);
  t.equal(share(picks(createBalancer(all, { strategy: "round-robin" })), all[1]), 1 / 3);
});

t.test("local replicas are preferred only under load, by a limited factor", async (t) => {
  const pair = () => [{ ...replica("near"), isLocal: true }, replica("far")] as const;
  const idle = pair();
  t.equal(share(picks(createBalancer(idle)), idle[0]), 0.5);
  t.strictSame(pileUp(pair(), 90), [50, 40]);
  t.strictSame(pileUp(pair(), 90, { preferLocal: 1 }), [60, 30]);
});

t.test("slow start applies under load, and to an idle pool only if configured", async (t) => {
  const pair = (ageMs: number) => [replica("old"), replica("new", now - ageMs)] as const;
  t.strictSame(pileUp(pair(0), 110), [100, 10]);
  t.strictSame(pileUp(pair(5_000), 90), [60, 30]);
  t.strictSame(pileUp(pair(0), 90, { slowStartMs: 0 }), [45, 45]);
  const idle = pair(0);
  t.equal(share(picks(createBalancer(idle)), idle[1]), 0.5);
  const slow = createBalancer(idle, { slowStartMs: 60_000 });
  t.ok(isNear(share(picks(slow), idle[1]), 0.05));
  t.equal(share(picks(slow, now + 60_000), idle[1]), 0.5);
});

t.test("five consecutive errors eject a replica, but never a majority", async (t) => {
  const [a, b, c] = three();
  const balancer = createBalancer([a, b, c]);
  const respond = (from: Fake, statuses: readonly number[], atMs = now) => {
    for (const status of statuses) balancer.recordResponse(from, status, { nowMs: () => atMs });
    return picks(balancer, atMs).includes(from);
  };
  t.ok(respond(a, [500, 502, 503, 504, 404, 500, 502, 503, 504]));
  t.notOk(respond(a, [500]));
  t.ok(
    respond(
      b,
      times(9, () => 500),
    ),
    "a second of three replicas is not ejected",
  );
  t.ok(respond(a, [], now + 1_000));
  t.notOk(respond(a, [500], now + 1_000), "one more error ejects it again");
  t.notOk(respond(a, [], now + 2_999), "the ejection time doubles");
  t.ok(respond(a, [200, 500], now + 3_000));
});

t.test("requests refill the retry budget up to its cap", async (t) => {
  const balancer = createBalancer(three());
  const retriesAfter = (requests: number) => {
    times(requests, () => balancer.first(now, connection()));
    return times(99, () => balancer.spendRetry()).filter(Boolean).length;
  };
  t.strictSame([0, 0, 10, 1_000].map(retriesAfter), [20, 0, 2, 20]);
});

t.test(
  "a keep-alive connection stays pinned to one replica per service, regardless of load",
  async (t) => {
    const all = three();
    const [web, api, client] = [createBalancer(all), createBalancer(three()), connection()];
    const seen = times(1_000, (i) => {
      all[0].load = i;
      return (i % 2 === 0 ? web : api).first(now + i * 50, client);
    });
    t.equal(new Set(seen).size, 2);
    all[0].health.recordFailure(now);
    t.equal(web.first(now, client), all[0], "a single failure keeps the pin");
    all[0].health.recordFailure(now);
    t.not(web.first(now, client), all[0]);
    const each = createBalancer(three(), { isPerRequest: true });
    t.equal(new Set(times(3, () => each.first(now, client))).size, 3);
  },
);

t.test(
  "busy connections rebalance onto new replicas and settle, and a quiet one never moves",
  async (t) => {
    const all = [replica("a"), replica("b", now + 1), replica("c", now + 1)] as const;
    const balancer = createBalancer([all[0]]);
    const quiet = connection();
    balancer.first(now, quiet);
    const clients = times(60, () => ({ ...connection(), at: replica("") }));
    const requestAll = (second: number) =>
      clients.map((client) => {
        client.at.load -= 1;
        client.at = balancer.first(now + second * 1_000, client) ?? client.at;
        client.at.load += 1;
        return client.at.taskId;
      });
    requestAll(0);
    balancer.replace(all);
    const rounds = times(30, (i) => requestAll(i + 1));
    for (const { load } of all) t.ok(Math.abs(load - 20) <= 2, `${load} of 60`);
    t.strictSame(rounds[29], rounds[11]);
    for (const each of all) each.load = 0;
    t.equal(
      share(
        times(9, (i) => balancer.first(now + (31 + i) * 1_000, quiet)),
        all[0],
      ),
      1,
    );
  },
);

t.test(
  "a canary gets its share even of one keep-alive connection, regardless of load",
  async (t) => {
    const [a, b, c] = three();
    [a.load, b.load] = [9, 9];
    const balancer = createBalancer([a, b, c], { canary: { taskIds: ["c"], share: 0.05 } });
    const client = connection();
    t.ok(
      isNear(
        share(
          times(100, () => balancer.first(now, client)),
          c,
        ),
        0.05,
      ),
    );
    t.equal(balancer.next(now, new Set([a, b])), c, "the canary is the fallback for retries");
  },
);

t.test(
  "address affinity is even and consistent, and moves only a removed replica's clients",
  async (t) => {
    const [a, b, c] = three();
    const choices = (replicas: readonly Fake[], start: number) => {
      const balancer = createBalancer(replicas, { affinity: "address" }, start);
      return times(6_000, (i) => balancer.first(now, connection(`10.0.${i >> 8}.${i & 255}`)));
    };
    const before = choices([a, b, c], 0);
    for (const each of [a, b, c]) t.ok(isNear(share(before, each), 1 / 3));
    t.ok(choices([c, a, b], 7).every((each, i) => each === before[i]));
    t.ok(choices([a, b], 0).every((each, i) => each === before[i] || before[i] === c));
  },
);

t.test(
  "the affinity cookie is stable across versions, and is read only from the Cookie header",
  async (t) => {
    const cookie = new StickyCookie("shop/web");
    const pair = "skein_409aba7e=1a80b1b350418d25";
    t.equal(
      cookie.formatHeader(affinityToken("a"), true),
      `Set-Cookie: ${pair}; Path=/; HttpOnly; Secure; SameSite=None\r\n`,
    );
    const read = (fields: string) => cookie.findToken(`GET / HTTP/1.1\r\n${fields}\r\n\r\n`);
    t.equal(read(`Cookie: a=b\r\ncookie: c=d; ${pair}; e=f`), affinityToken("a"));
    for (const other of [`Cookie: x${pair}`, `X-Cookie: ${pair}`, `A: b\r\n\r\nCookie: ${pair}`])
      t.equal(read(other), undefined);
  },
);

t.test("the nearest tier gets every request until it is ejected or was tried", async (t) => {
  const [far, zone, local] = three();
  const balancer = createBalancer([far, zone, local], { tiers: [["c"], ["b"]] });
  local.load = 100;
  t.equal(share(picks(balancer), local), 1);
  t.equal(balancer.next(now, new Set([local])), zone);
  local.health.recordFailure(now);
  t.equal(share(picks(balancer), zone), 1);
  zone.health.ejectAsOutlier(now);
  t.equal(share(picks(balancer), far), 1);
  local.health.recordSuccess(now);
  t.equal(share(picks(balancer), local), 1);
});

t.test("canary shares and affinity take precedence over locality", async (t) => {
  const all = three();
  const tiers = [["a"]];
  for (const canary of all) {
    const balancing = { tiers, canary: { taskIds: [canary.taskId], share: 0.1 } };
    t.ok(isNear(share(picks(createBalancer(all, balancing)), canary), 0.1), canary.taskId);
  }
  const sticky = createBalancer(all, { tiers, affinity: "cookie" });
  t.equal(sticky.first(now, connection()), all[0]);
  t.equal(sticky.first(now, connection(), affinityToken("c")), all[2]);
  const byAddress = (balancing: Balancing) => {
    const balancer = createBalancer(all, { ...balancing, affinity: "address" });
    return times(20, (i) => balancer.first(now, connection(`10.0.0.${i}`))?.taskId);
  };
  t.strictSame(byAddress({ tiers }), byAddress({}));
});
