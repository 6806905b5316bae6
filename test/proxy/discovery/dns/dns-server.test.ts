import { Resolver } from "node:dns/promises";
import { once } from "node:events";
import packet from "dns-packet";
import t from "tap";
import { randomBelow, seededRandom } from "../../../../src/lib/index.ts";
import { readMessage, writeMessage } from "../../../../src/proxy/discovery/io/dns/dns-message.ts";
import type { Resolution } from "../../../../src/proxy/discovery/resolution.ts";
import { hasWhole } from "../../../match-whole.ts";
import { addresses, dataOf, edns, query, records, serve } from "../dns-fixtures.ts";

const withAddresses = (count: number) =>
  ({ kind: "addresses", addresses: addresses(count), ttlSeconds: 5 }) as const;
const known: Readonly<Record<string, Resolution>> = {
  web: withAddresses(1),
  three: withAddresses(3),
  many: withAddresses(200),
  "1.2.0.192.in-addr.arpa": { kind: "pointer", name: "web.1.shop", ttlSeconds: 5 },
  unsure: { kind: "failure" },
  ignored: { kind: "ignored" },
};

async function resolve(name: string): Promise<Resolution> {
  if (name === "broken") throw new Error("broken");
  return known[name.toLowerCase()] ?? { kind: "none" };
}

t.test("the server answers authoritatively and preserves the question's case", async (t) => {
  const { ask } = await serve(t, { resolve });
  hasWhole(t, await ask(query("wEb")), {
    id: 7,
    rcode: "NOERROR",
    flag_aa: true,
    flag_ra: true,
    flag_rd: true,
    flag_tc: false,
    questions: [{ name: "wEb" }],
    answers: [{ name: "wEb", ttl: 5, data: "192.0.2.1" }],
  });
});

t.test("other record types of an existing name get an empty answer, not NXDOMAIN", async (t) => {
  const { ask } = await serve(t, { resolve });
  for (const type of ["AAAA", "MX", "PTR"] as const) {
    const { rcode, flag_ra, answers } = await ask(query("web", type));
    t.same([rcode, flag_ra, answers], ["NOERROR", true, []], type);
  }
});

t.test("c-ares parses each kind of answer", async (t) => {
  const { port } = await serve(t, { resolve });
  const client = new Resolver({ tries: 1 });
  client.setServers([`127.0.0.1:${port}`]);
  t.same(new Set(await client.resolve4("many")), new Set(addresses(200)));
  t.same(await client.resolvePtr("1.2.0.192.in-addr.arpa"), ["web.1.shop"]);
  await t.rejects(client.resolve6("web"), { code: "ENODATA" });
  await t.rejects(client.resolve4("nobody"), { code: "ENOTFOUND" });
  await t.rejects(client.resolve4("unsure"), { code: "ESERVFAIL" });
  await t.rejects(client.resolve4("broken"), { code: "ESERVFAIL" });
});

t.test("a UDP answer has as many records as fit the advertised size", async (t) => {
  const { ask } = await serve(t, { resolve });
  for (const [offer, size, count] of [
    [{}, 512, 30],
    [edns(100), 512, 29],
    [edns(800), 800, 47],
    [edns(4096), 1232, 74],
  ] as const) {
    const reply = await ask(query("many", "A", offer));
    t.same([reply.size <= size, reply.flag_tc, reply.answers?.length], [true, true, count]);
    t.equal(reply.additionals?.length, "additionals" in offer ? 1 : 0);
  }
});

t.test("the server rotates multiple addresses", async (t) => {
  const { askByTcp } = await serve(t, { resolve });
  const replies = await askByTcp(...Array.from({ length: 80 }, () => query("three")));
  t.equal(replies.length, 80);
  t.same(new Set(replies.map((reply) => dataOf(reply)[0])), new Set(addresses(3)));
});

t.test("a slow query does not block others on the same TCP connection", async (t) => {
  const slow = Promise.withResolvers<Resolution>();
  const { open } = await serve(t, {
    resolve: (name) => (name === "slow" ? slow.promise : resolve(name)),
  });
  const socket = open();
  const next = async () =>
    packet.streamDecode((await once(socket, "data"))[0])?.questions?.[0]?.name;
  const bytes = Buffer.concat(
    ["slow", "web", "three"].map((name) => packet.streamEncode(query(name))),
  );
  socket.write(bytes.subarray(0, -5));
  t.equal(await next(), "web");
  socket.end(bytes.subarray(-5));
  t.equal(await next(), "three");
  slow.resolve(withAddresses(1));
  t.equal(await next(), "slow");
});

t.test("malformed and unsupported queries are rejected or dropped", async (t) => {
  const { ask, askByTcp } = await serve(t, { resolve });
  t.equal((await ask(packet.encode(query("web")).subarray(0, -1))).rcode, "FORMERR");
  t.equal((await ask(query("web", "A", { flags: 5 << 11 }))).rcode, "NOTIMP");
  t.equal((await ask(query("web", "AXFR"))).rcode, "NOTIMP");
  const newer = await ask(query("web", "A", edns(512, { ednsVersion: 1 })));
  hasWhole(t, newer.additionals, [{ extendedRcode: 1, ednsVersion: 0 }]);
  const unanswered = [Buffer.of(1), query("web", "A", { type: "response" }), query("ignored")];
  t.equal((await ask(...unanswered, query("web", "A", { id: 8 }))).id, 8);
  t.same(await askByTcp(query("ignored")), []);
});

t.test("readMessage rejects corrupt input, or returns a message that round-trips", async (t) => {
  const random = seededRandom(1);
  const whole = packet.encode(
    query("far.test", "A", { ...edns(512), ...records(...addresses(3)) }),
  );
  const read = Array.from({ length: 5_000 }, () => {
    const bytes = Buffer.from(whole.subarray(0, randomBelow(random, 2 * whole.length)));
    for (const _ of [1, 2]) bytes[randomBelow(random, bytes.length)] = randomBelow(random, 256);
    return readMessage(bytes) ?? [];
  }).flat();
  t.ok(read.length > 500 && read.length < 4_500);
  t.ok(read.every((message) => readMessage(writeMessage(message, 60)) !== undefined));
});

t.test("one source cannot exhaust the query quota", async (t) => {
  const held = Promise.withResolvers<Resolution>();
  let waiting = 0;
  const { askFrom } = await serve(t, {
    questions: { perSource: 2, total: 3 },
    resolve: (name, source) => {
      if (source !== "127.0.0.2") return resolve(name);
      waiting += 1;
      return held.promise;
    },
  });
  const first = askFrom("127.0.0.2", query("a"), query("b"), query("c"));
  t.equal((await askFrom("127.0.0.3", query("web"))).rcode, "NOERROR");
  t.equal(waiting, 2);
  held.resolve(withAddresses(1));
  await first;
  t.equal(
    (await askFrom("127.0.0.2", query("d"))).rcode,
    "NOERROR",
    "the source's quota is released afterwards",
  );
});

t.test("TCP connections are closed over the limit, when idle and on dispose", async (t) => {
  const { open, server } = await serve(t, {
    resolve,
    connections: { perSource: 1, total: 2 },
    idleMs: 1e6,
  });
  const served = async (source: string) => {
    const socket = open(source);
    socket.write(packet.streamEncode(query("web")));
    await once(socket, "data");
    return socket;
  };
  const first = await served("127.0.0.2");
  await t.resolves(once(open("127.0.0.2"), "close"), "per-source limit");
  await served("127.0.0.3");
  await t.resolves(once(open("127.0.0.4"), "close"), "total limit");
  server[Symbol.dispose]();
  await t.resolves(once(first, "close"));
  await t.resolves(once((await serve(t, { resolve, idleMs: 5 })).open(), "close"), "idle");
});
