import { writeFileSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import packet from "dns-packet";
import t, { type Test } from "tap";
import type { DnsServerOptions } from "../../../../src/proxy/discovery/io/dns/dns-server.ts";
import { hasWhole } from "../../../match-whole.ts";
import {
  addresses,
  type Behaviour,
  dataOf,
  edns,
  query,
  records,
  serve,
  upstream,
} from "../dns-fixtures.ts";

const externalQuery = query("far.test");
const [one, two] = ["192.0.2.1", "192.0.2.2"];
const [formErr, nxDomain, refused] = [{ flags: 1 }, { flags: 3 }, { flags: 5 }];

/** A server with two upstreams, of which the second always answers. */
async function startForwarder(t: Test, behave: Behaviour, options: Partial<DnsServerOptions> = {}) {
  const first = await upstream(t, behave);
  const second = await upstream(t, () => [records(two)], "127.0.53.2", first.port);
  const servers = [first.host, second.host];
  const served = await serve(t, {
    upstreamPort: first.port,
    retryMs: 1e6,
    timeoutMs: 1e6,
    resolve: async (name) => {
      if (name === "web") return { kind: "addresses", addresses: [one], ttlSeconds: 5 };
      if (name === "db") return { kind: "alias", name: "near.test", ttlSeconds: 5, servers };
      return { kind: "outside", servers };
    },
    ...options,
  });
  return { ...served, first, second };
}

t.test("queries go to the first upstream, with random ids and source ports", async (t) => {
  const { ask, first, second } = await startForwarder(t, () => [
    { ...records(one), questions: externalQuery.questions },
  ]);
  const request = query("fAr.test", "A", edns(4096, { flags: packet.DNSSEC_OK }));
  for (const reply of await Promise.all([1, 2, 3, 4].map(() => ask(request)))) {
    hasWhole(t, reply, {
      id: 7,
      flag_aa: false,
      questions: [{ name: "fAr.test" }],
      ...records(one),
    });
  }
  for (const key of ["id", "port"] as const)
    t.ok(new Set(first.received.map((each) => each[key])).size > 1, key);
  hasWhole(t, first.received[0], {
    flag_rd: true,
    additionals: [{ udpPayloadSize: 1232, flag_do: true }],
  });
  t.same(second.received, []);
});

t.test("replies that do not match the query are ignored", async (t) => {
  const { ask } = await startForwarder(t, ({ id = 0 }) => [
    { ...records(two), id: id ^ 1 },
    { ...records(two), type: "query" },
    { ...records(two), questions: [] },
    { ...records(two), questions: query("other.test").questions },
    { ...records(two), questions: query("far.test", "MX").questions },
    records(one),
  ]);
  t.same(dataOf(await ask(externalQuery)), [one]);
});

t.test("NXDOMAIN is final, but REFUSED and a closed port fail over", async (t) => {
  const replies = [nxDomain, { ...refused, questions: [] }];
  const { ask } = await startForwarder(t, () => replies.splice(0, 1));
  t.equal((await ask(externalQuery)).rcode, "NXDOMAIN");
  t.same(dataOf(await ask(externalQuery)), [two]);
  const resolve = async () => ({ kind: "outside", servers: ["127.0.53.3", "127.0.53.2"] }) as const;
  t.same(dataOf(await (await startForwarder(t, () => [], { resolve })).ask(externalQuery)), [two]);
});

t.test("a query is retried without EDNS after FORMERR", async (t) => {
  const { ask } = await startForwarder(t, ({ additionals }) => [
    additionals?.length ? formErr : records(one),
  ]);
  t.same(dataOf(await ask(query("far.test", "A", edns(1232)))), [one]);
});

t.test("an unresponsive upstream loses its head start until it answers again", async (t) => {
  const back = Promise.withResolvers<void>();
  const behave = () => back.promise.then(() => delay(50, [records(one)]));
  const { ask, first } = await startForwarder(t, behave, { retryMs: 300 });
  t.same(dataOf(await ask(externalQuery)), [two]);
  t.same(dataOf(await ask(query("next.test"))), [two]);
  const repeats = first.received.filter(({ questions }) => questions?.[0]?.name === "next.test");
  t.equal(repeats.length, 1, "the fallback answered before the retransmit");
  back.resolve();
  await behave();
  t.same(dataOf(await ask(externalQuery)), [one]);
});

t.test("a lost query is retransmitted, and a timeout gives SERVFAIL", async (t) => {
  const isOwn = (address: string) => address === "127.0.53.2";
  const replies = [[], [records(one)]];
  const lossy = await startForwarder(t, () => replies.shift() ?? [], { isOwn, retryMs: 5 });
  t.same(dataOf(await lossy.ask(externalQuery)), [one]);
  const dead = await startForwarder(t, () => [], { isOwn, timeoutMs: 20 });
  t.equal((await dead.ask(externalQuery)).rcode, "SERVFAIL");
  t.equal((await dead.ask(query("db"))).rcode, "SERVFAIL");
});

t.test("pending upstream queries do not block cluster names", async (t) => {
  const { ask } = await startForwarder(t, () => [], { questions: { perSource: 2, total: 2 } });
  t.equal((await ask(externalQuery, externalQuery, externalQuery)).rcode, "SERVFAIL");
  t.same(dataOf(await ask(query("web"))), [one]);
});

t.test("a truncated answer is fetched over TCP and forwarded as far as it fits", async (t) => {
  const truncated = { flags: packet.TRUNCATED_RESPONSE };
  const { ask, askByTcp } = await startForwarder(t, (_, transport) => [
    transport === "udp" ? truncated : records(...addresses(100)),
  ]);
  const reply = await ask(externalQuery);
  t.same([reply.flag_tc, dataOf(reply)], [true, addresses(20)]);
  t.same((await askByTcp(externalQuery)).map(dataOf), [addresses(100)]);
  const noTcp = await startForwarder(t, (_, transport) =>
    transport === "udp" ? [{ ...truncated, ...records(one) }] : [],
  );
  t.hasStrict(await noTcp.ask(externalQuery), { flag_tc: true, ...records(one) });
});

t.test("an alias answer includes the records of its target", async (t) => {
  const onward = { type: "CNAME", name: "near.test", data: "far.test" } as const;
  const answers = [onward, ...(records(one, two).answers ?? [])];
  const replies = [{ answers }, nxDomain];
  const { ask, first } = await startForwarder(t, () => replies.splice(0, 1));
  const alias = { type: "CNAME", name: "db", ttl: 5, data: "near.test" };
  hasWhole(t, (await ask(query("db"))).answers, [alias, ...answers]);
  hasWhole(t, await ask(query("db", "AAAA")), { rcode: "NXDOMAIN", answers: [alias] });
  hasWhole(t, first.received[1]?.questions, [{ name: "near.test", type: "AAAA" }]);
  t.same(dataOf(await ask(query("db", "CNAME"))), ["near.test"]);
});

t.test("the host's upstreams follow changes to resolv.conf", async (t) => {
  const resolvConf = join(t.testdir(), "resolv.conf");
  const { ask } = await startForwarder(t, () => [records(one)], {
    resolvConf,
    resolve: async () => ({ kind: "outside" }),
  });
  writeFileSync(resolvConf, "#nameserver 127.0.53.2\nnameserver\t127.0.53.1 # ours\n");
  t.same(dataOf(await ask(externalQuery)), [one]);
  writeFileSync(resolvConf, "search corp.test\nnameserver 127.0.53.2");
  t.same(dataOf(await ask(externalQuery)), [two]);
});

const hasIpv6 = networkInterfaces()["lo"]?.some(({ address }) => address === "::1");

t.test("an IPv6 upstream works", { skip: hasIpv6 ? false : "needs ::1" }, async (t) => {
  const { port, host } = await upstream(t, () => [records(one)], "::1");
  const { ask } = await serve(t, {
    upstreamPort: port,
    resolve: async () => ({ kind: "outside", servers: [host] }),
  });
  t.same(dataOf(await ask(externalQuery)), [one]);
});
