import t from "tap";
import { simSigner } from "../../sim/gossip/signer.ts";
import { type Claim, gossipTimings } from "../../src/gossip/index.ts";
import { maxRecordBytes } from "../../src/gossip/message.ts";
import { nodeId } from "../../src/lib/index.ts";
import { claim, formatRecordId, record, self, startWithPeers } from "./scripted-peers.ts";

/** Tests one gossip node message by message. */

const timing = gossipTimings.lan;
const claimMessages = (...claims: Claim[]) =>
  claims.map((each) => ({ kind: "claims", claims: [each] }));
const ownRecordMessage = (version: number, bytes = 1) => ({
  kind: "record",
  record: record(self, { epoch: 5, version, bytes }),
});

t.test(
  "a node starts with a higher incarnation, announces it, and syncs once with each member",
  async (t) => {
    const { saved, atStart } = await startWithPeers(t);
    t.strictSame(saved, [5]);
    t.strictSame(atStart.published, claimMessages(claim(self, "alive", 5)));
    const claims = [claim(self, "alive", 5)];
    t.strictSame(atStart.exchanges, [{ claims, digest: [], records: [] }]);
  },
);

t.test("the first record change is sent immediately and later ones are coalesced", async (t) => {
  const { gossip, clock, a, held } = await startWithPeers(t);
  await clock.advance(100);
  for (let times = 0; times < 3; times += 1) gossip.publish(Buffer.alloc(1));
  t.strictSame(held(), ["self 5.3"]);
  await clock.advance(timing.coalesceMs - 1);
  t.strictSame(a.published.splice(0), [ownRecordMessage(1)]);
  await clock.advance(1);
  t.strictSame(a.published.splice(0), [ownRecordMessage(3)]);
  await clock.advance(timing.coalesceMs);
  for (let times = 0; times < 2; times += 1) gossip.publish(Buffer.alloc(1));
  await clock.advance(0);
  t.strictSame(a.published, [ownRecordMessage(4)], "immediate again after a pause");
});

t.test("a record is published, announced or rejected depending on its size", async (t) => {
  const { gossip, clock, a, logged } = await startWithPeers(t);
  for (const bytes of [15 * 1024, 15 * 1024 + 1, maxRecordBytes, maxRecordBytes + 1]) {
    gossip.publish(Buffer.alloc(bytes, a.published.length));
    await clock.advance(timing.coalesceMs);
  }
  t.strictSame(
    a.published.map((message) => message?.kind),
    ["record", "announce", "announce"],
  );
  t.strictSame(logged("record too large"), [{ bytes: 524_289, maxBytes: 524_288 }]);
});

t.test("a publish failure is logged and does not prevent leaving", async (t) => {
  const { gossip, network, logged, statusOf } = await startWithPeers(t);
  network.publish = () => Promise.reject(new Error("no peers"));
  gossip.publish(Buffer.alloc(1));
  await gossip.leave();
  t.strictSame(logged("gossip publish failed"), [{ topic: "skein/state/1", error: "no peers" }]);
  t.equal(statusOf(self), "left");
});

t.test("a leaving node broadcasts its status", async (t) => {
  const { gossip, clock, a } = await startWithPeers(t);
  await gossip.leave();
  await clock.advance(0);
  t.strictSame(a.published, claimMessages(claim(self, "left", 5)));
});

t.test(
  "a stopped node closes its streams, sends nothing and ignores membership changes",
  async (t) => {
    const { gossip, clock, a, admit, stop, statusOf } = await startWithPeers(t);
    for (let times = 0; times < 2; times += 1) gossip.publish(Buffer.alloc(1));
    await stop();
    await admit("a");
    await clock.advance(2 * timing.syncIntervalMs);
    t.strictSame([a.published, a.exchanges, a.openStreams], [[ownRecordMessage(1)], [], 0]);
    t.equal(statusOf("b"), "alive");
  },
);

t.test("a node refutes a suspicion from a topic, a sync or a ping", async (t) => {
  const { a, b, saved, logged } = await startWithPeers(t);
  await a.sendClaims(claim(self, "suspect", 5));
  await b.exchange({ claims: [claim(self, "suspect", 6)] });
  t.strictSame(await a.ping({ incarnation: 1, about: claim(self, "failed", 7) }), {
    incarnation: 8,
  });
  await a.sendClaims(claim(self, "suspect", 7));
  t.strictSame(
    b.published,
    claimMessages(...[6, 7, 8].map((incarnation) => claim(self, "alive", incarnation))),
  );
  t.strictSame(saved, [5, 6, 7, 8]);
  t.strictSame(logged("refuting"), [
    { by: "a", incarnation: 6 },
    { by: "b", incarnation: 7 },
    { by: "a", incarnation: 8 },
  ]);
});

t.test("claims about other members are applied and logged, but not rebroadcast", async (t) => {
  const { a, logged } = await startWithPeers(t);
  await a.sendClaims(claim("b", "alive", 2));
  await a.sendClaims(claim("b", "suspect", 2));
  await a.sendClaims(claim("b", "left", 2));
  t.strictSame(logged("member changed"), [
    { member: "b", status: "suspect", was: "alive" },
    { member: "b", status: "left", was: "suspect" },
  ]);
  t.strictSame(a.published, []);
});

t.test("a failure relayed in a sync is applied, but a suspicion is not", async (t) => {
  const { a, statusOf } = await startWithPeers(t);
  await a.exchange({ claims: [claim("b", "suspect")] });
  t.equal(statusOf("b"), "alive");
  await a.exchange({ claims: [claim("b", "failed")] });
  t.equal(statusOf("b"), "failed");
});

t.test("a third party may raise a member's incarnation or epoch by at most 2^20", async (t) => {
  const { a, statusOf, held } = await startWithPeers(t);
  const sendAt = (epoch: number) =>
    a.exchange({ claims: [claim("b", "left", epoch)], records: [record("b", { epoch })] });
  await sendAt(2 ** 20 + 2);
  t.strictSame([statusOf("b"), held()], ["alive", []]);
  await sendAt(2 ** 20 + 1);
  t.strictSame([statusOf("b"), held()], ["left", ["b 1048577.1"]]);
});

t.test("messages from an unadmitted peer are ignored", async (t) => {
  const { connect, statusOf, saved, held } = await startWithPeers(t);
  const outsider = connect("outsider");
  await outsider.sendClaims(claim("a", "left"));
  await outsider.exchange({ claims: [claim("a", "left")], records: [record("a")] });
  await outsider.ping({ incarnation: 1, about: claim(self, "failed", 5) });
  t.strictSame([statusOf("a"), statusOf("outsider"), saved, held()], ["alive", undefined, [5], []]);
});

t.test("removing a member drops its record, its suspicions and its stream", async (t) => {
  const { a, b, admit, clock, statusOf, held } = await startWithPeers(t);
  await a.exchange({ records: [record("a"), record("b")] });
  await a.sendClaims(claim("b", "suspect"));
  await admit("b");
  t.strictSame([statusOf("a"), statusOf("b"), held()], [undefined, "alive", ["b 1.1"]]);
  await clock.advance(timing.pingIntervalMs);
  t.strictSame([a.openStreams, b.openStreams], [0, 1]);
});

t.test("new members start as suspect, and at most eight are synced at once", async (t) => {
  const { a, connect, admit, clock, statusOf } = await startWithPeers(t);
  const names = [..."cdefghijk"];
  const newcomers = names.map(connect);
  await clock.advance(0);
  for (const { exchanges } of newcomers) exchanges.length = 0;
  await admit("a", "b", ...names);
  t.strictSame(
    newcomers.map(({ exchanges }) => exchanges.filter(({ about }) => about?.length === 2).length),
    [1, 1, 1, 1, 1, 1, 1, 1, 0],
  );
  t.strictSame(new Set(names.map(statusOf)), new Set(["suspect"]));
  t.strictSame([statusOf("a"), a.exchanges], ["alive", []]);
});

t.test("a published record is accepted only from its owner, even if validly signed", async (t) => {
  const { a, held } = await startWithPeers(t);
  for (const owner of ["a", "b"]) await a.publish({ kind: "record", record: record(owner) });
  t.strictSame(held(), ["a 1.1"]);
});

t.test("a record is fetched when its owner announces a newer one", async (t) => {
  const { a, held } = await startWithPeers(t);
  await a.publish({ kind: "record", record: record("a") });
  a.fetchResponse = record("a", { version: 2 });
  const announce = (owner: string, version: number) =>
    a.publish({ kind: "announce", id: { owner: nodeId(owner), epoch: 1, version } });
  await announce("a", 1);
  await announce("b", 2);
  t.equal(a.fetches, 0);
  await announce("a", 2);
  t.strictSame(held(), ["a 1.2"]);
});

t.test("a member that relays forged records is logged once", async (t) => {
  const { a, b, logged, held } = await startWithPeers(t);
  for (const peer of [a, a, b]) await peer.exchange({ records: [record("b", { by: "a" })] });
  t.strictSame(logged("record rejected"), [
    { from: "a", owner: "b" },
    { from: "b", owner: "b" },
  ]);
  t.strictSame(held(), []);
});

t.test("signatures are verified only for records that would be stored", async (t) => {
  let checks = 0;
  const signer = simSigner(self, { onVerify: () => (checks += 1) });
  const { a, held, gossip } = await startWithPeers(t, { signer });
  const records = [record("a"), record("outsider"), record(self)];
  for (let times = 0; times < 2; times += 1) await a.exchange({ records });
  t.strictSame([checks, held(), gossip.warnings()], [1, ["a 1.1"], []]);
});

t.test("a sync carries 768 KiB of records, and the rest follows in the next", async (t) => {
  const { gossip, a, b } = await startWithPeers(t);
  const large = [record("a", { bytes: 512 * 1024 }), record("b", { bytes: 256 * 1024 })];
  await a.exchange({ records: large });
  gossip.publish(Buffer.alloc(1));
  t.strictSame((await b.exchange()).records.map(formatRecordId), ["a 1.1", "b 1.1"]);
  t.strictSame((await b.exchange({ digest: large })).records.map(formatRecordId), ["self 5.1"]);
});

t.test("a node republishes its record above a plausible id that a peer holds", async (t) => {
  const { gossip, a, held } = await startWithPeers(t);
  const id = (epoch: number, version: number, owner = self) => ({ owner, epoch, version });
  await a.exchange({ digest: [id(6, 1)] });
  t.strictSame(held(), [], "not before it has a record");
  gossip.publish(Buffer.alloc(1));
  await a.exchange({ digest: [id(6, 2), id(9, 9, nodeId("a")), id(2 ** 20 + 6, 1)] });
  t.strictSame(held(), ["self 6.2"]);
  await a.exchange({ digest: [id(7, 3), id(7, 1)] });
  t.strictSame(held(), ["self 7.4"]);
});

t.test(
  "a duplicate node is detected from its records and causes a five-minute warning",
  async (t) => {
    const { gossip, a, clock } = await startWithPeers(t, {
      timing: { ...timing, pingIntervalMs: 1e6 },
    });
    gossip.publish(Buffer.alloc(1));
    await clock.advance(100);
    await a.exchange({ records: [record("a"), record(self, { epoch: 6 })] });
    await clock.advance(299_999);
    t.equal(gossip.warnings().length, 1);
    await clock.advance(1);
    t.strictSame(gossip.warnings(), []);
  },
);

t.test("a member whose process exits is suspected immediately and soon marked gone", async (t) => {
  const { a, b, admit, clock, dropped } = await startWithPeers(t);
  // Past the start, when a node introduces itself to the members that are not connected.
  await clock.advance(4 * timing.pingIntervalMs);
  await admit("a");
  await a.network[Symbol.asyncDispose]();
  await clock.advance(0);
  t.strictSame(b.published.splice(0), claimMessages(claim("a", "suspect")));
  await clock.advance(2 * timing.pingIntervalMs);
  t.strictSame(b.published, claimMessages({ ...claim("a", "failed"), isGone: true }));
  t.strictSame(dropped, [], "there is no connection to close");
});

t.test("a member in contact with another component is pinged only once", async (t) => {
  const { a, b, clock } = await startWithPeers(t, {
    lastContactMs: (node) => (node === "a" ? 3_000 : undefined),
  });
  await clock.advance(3_000);
  t.strictSame([a.streamedPings.length, b.streamedPings.length], [1, 4]);
});

t.test("the connection to a failed member is dropped if a final ping fails", async (t) => {
  const { a, b, clock, dropped } = await startWithPeers(t);
  await a.sendClaims(claim("b", "failed"));
  t.strictSame(b.singlePings.splice(0), [{ incarnation: 5, about: claim("b", "failed") }]);
  b.isUnresponsive = true;
  for (const incarnation of [2, 3]) {
    await a.sendClaims(claim("b", "alive", incarnation));
    await a.sendClaims(claim("b", "failed", incarnation));
  }
  await clock.advance(timing.pingTimeoutMs - 1);
  t.strictSame([b.singlePings.length, dropped], [1, []]);
  await clock.advance(1);
  t.strictSame(dropped, ["b"]);
});

type Fixture = Awaited<ReturnType<typeof startWithPeers>>;
for (const [name, act] of Object.entries({
  "the member refutes": ({ a }: Fixture) => a.sendClaims(claim("b", "alive", 2)),
  "the member is removed": ({ admit }: Fixture) => admit("a"),
  "this node stops": ({ stop }: Fixture) => stop(),
  "the member reconnects": async ({ b, connect }: Fixture) => {
    await b.network[Symbol.asyncDispose]();
    connect("b");
  },
})) {
  t.test(`a connection is kept if ${name} during the final ping`, async (t) => {
    const fixture = await startWithPeers(t);
    fixture.b.isUnresponsive = true;
    await fixture.a.sendClaims(claim("b", "failed"));
    await act(fixture);
    await fixture.clock.advance(timing.pingTimeoutMs);
    t.strictSame(fixture.dropped, []);
  });
}

t.test(
  "an isolated node drops its connections and stays isolated until a member makes contact",
  async (t) => {
    const { a, b, connect, clock, dropped, statusOf } = await startWithPeers(t);
    for (const peer of [a, b]) peer.isUnresponsive = true;
    await clock.advance(4_000);
    t.strictSame([dropped, a.published], [["a", "b"], []]);
    await connect("outsider").ping({ incarnation: 1 });
    t.equal(statusOf("b"), "suspect");
    await a.ping({ incarnation: 1 });
    t.strictSame([statusOf("b"), b.singlePings.length], ["alive", 1]);
  },
);
