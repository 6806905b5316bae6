import t from "tap";
import { gossipTimings } from "../../src/gossip/index.ts";
import { nodeId } from "../../src/lib/index.ts";
import { claim, formatRecordId, record, self, startWithPeers } from "./scripted-peers.ts";

const withoutPings = { timing: { ...gossipTimings.lan, pingIntervalMs: 1e6 } };
/** Starts a sync with `a` every 750 ms. */
const withFrequentSyncs = {
  timing: { ...withoutPings.timing, syncIntervalMs: 1_000 },
  random: { next: () => 0 },
};

t.test("a newly connected peer receives a digest and then its missing records", async (t) => {
  const { gossip, hub, clock, a, b } = await startWithPeers(t);
  gossip.publish(Buffer.alloc(1));
  const sentOnReturn = async () => {
    hub.cut(self, a.network.self);
    hub.heal(self, a.network.self);
    await clock.advance(0);
    return a.exchanges.splice(0).map(({ records }) => records.map(formatRecordId));
  };
  t.strictSame(await sentOnReturn(), [[], ["self 5.1"]]);
  a.syncResponse = { digest: [record(self, { epoch: 5 })] };
  t.strictSame(await sentOnReturn(), [[]]);
  t.strictSame(b.exchanges, [], "a peer that stayed connected is not synced");
});

t.test(
  "a sync times out after five seconds, and queued requests cause one follow-up",
  async (t) => {
    const { clock, a, logged } = await startWithPeers(t, withFrequentSyncs);
    a.isUnresponsive = true;
    await clock.advance(750);
    a.isUnresponsive = false;
    await clock.advance(4_999);
    t.equal(a.exchanges.length, 1);
    await clock.advance(1);
    t.equal(a.exchanges.length, 2);
    t.strictSame(logged("anti-entropy sync failed"), [
      { node: "a", error: "Node a did not respond in time. Check its daemon and network." },
    ]);
  },
);

t.test("a sync aborted by a stop is neither logged nor repeated", async (t) => {
  const { clock, a, network, logged, stop } = await startWithPeers(t, withFrequentSyncs);
  a.isUnresponsive = true;
  await clock.advance(2 * 750);
  const requests = t.capture(network, "request", network.request);
  await stop();
  await clock.advance(0);
  t.strictSame([requests().length, logged("anti-entropy sync failed")], [0, []]);
});

for (const [drawn, afterMs, expected] of [
  [0, 22_500, [1, 0, 0]],
  [0.75, 33_750, [0, 0, 1]],
] as const) {
  t.test(
    `a random value of ${drawn} selects a peer in name order for a sync every ${afterMs} ms`,
    async (t) => {
      const { clock, a, b, connect } = await startWithPeers(t, {
        ...withoutPings,
        random: { next: () => drawn },
      });
      const byName = [a, connect("aa"), b];
      const exchanges = () => byName.map((peer) => peer.exchanges.splice(0).length);
      await clock.advance(0);
      exchanges();
      for (let round = 0; round < 2; round += 1) {
        await clock.advance(afterMs - 1);
        t.strictSame(exchanges(), [0, 0, 0]);
        await clock.advance(1);
        t.strictSame(exchanges(), expected);
      }
    },
  );
}

t.test("a node without connections attempts no sync", async (t) => {
  const { clock, a, b, logged } = await startWithPeers(t, withoutPings);
  for (const { network } of [a, b]) await network[Symbol.asyncDispose]();
  await clock.advance(60_000);
  t.strictSame(logged("anti-entropy sync failed"), []);
});

t.test("after its first three syncs, a node syncs only the two ends of a connection", async (t) => {
  const { clock, connect } = await startWithPeers(t, withoutPings);
  const scopes = [];
  for (const name of ["c", "d"]) {
    const peer = connect(name);
    await clock.advance(0);
    scopes.push(peer.exchanges.map(({ about }) => about?.join() ?? "all"));
  }
  t.strictSame(scopes, [["all"], ["self,d"]]);
});

t.test("a limited sync is answered with only the members that it names", async (t) => {
  const { a } = await startWithPeers(t);
  await a.exchange({ records: [record("a"), record("b")] });
  t.strictSame(await a.exchange({ about: [nodeId("b")] }), {
    claims: [claim("b", "alive")],
    digest: [{ owner: "b", epoch: 1, version: 1 }],
    records: [record("b")],
  });
});

t.test("a node asks a peer about a new member, and neither logs nor accuses it", async (t) => {
  const { a, b, admit, clock, statusOf, logged } = await startWithPeers(t);
  await admit("a", "b", "late", "absent");
  for (const peer of [a, b]) peer.syncResponse = { claims: [claim("late", "alive")] };
  await clock.advance(2 * gossipTimings.lan.pingIntervalMs);
  t.equal(statusOf("late"), "alive");
  await clock.advance(gossipTimings.lan.suspicionMaxMs);
  t.strictSame(logged("member changed"), [{ member: "absent", status: "failed", was: "suspect" }]);
  const accusations = a.published.filter(
    (message) => message?.kind === "claims" && message.claims.some(({ nodeId }) => nodeId !== self),
  );
  t.strictSame(accusations, []);
});
