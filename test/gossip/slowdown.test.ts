import t, { type Test } from "tap";
import { simSigner } from "../../sim/gossip/signer.ts";
import { type GossipOptions, gossipTimings } from "../../src/gossip/index.ts";
import { DelayHistory, maxSlowdown, slowdownHoldMs } from "../../src/gossip/slowdown.ts";
import { assert, type Clock } from "../../src/lib/index.ts";
import { hasWhole } from "../match-whole.ts";
import { claim, record, self, startWithPeers } from "./scripted-peers.ts";

/** Tests what a node does while it, or one of its peers, lacks CPU time. */

const timing = gossipTimings.lan;

function slowdownAfter(delaysMs: readonly number[], { laterMs = 0 } = {}): number {
  const history = new DelayHistory(100);
  for (const delayMs of delaysMs) history.record(delayMs, 0);
  return history.slowdown(laterMs);
}

t.test("only repeated delays cause a slowdown, which is bounded and ends", async (t) => {
  t.equal(slowdownAfter([99, 99, 99]), 1, "tolerated delays");
  t.equal(slowdownAfter([60_000]), 1, "a single pause");
  t.equal(slowdownAfter([60_000, 0, 250]), 3, "the shorter of two delays counts");
  t.equal(slowdownAfter([250, ...Array(10).fill(0), 250]), 1, "unless they are far apart");
  t.equal(slowdownAfter([60_000, 60_000]), maxSlowdown);
  t.equal(slowdownAfter([250, 250, ...Array(20).fill(0)], { laterMs: slowdownHoldMs }), 3);
  t.equal(slowdownAfter([250, 250], { laterMs: slowdownHoldMs + 1 }), 1);
});

/** Starts a node whose last two rounds were so late that it has the largest slowdown. */
async function startStarved(t: Test, options: Partial<GossipOptions> = {}) {
  let lostMs = 0;
  const withLostTime = (clock: Clock): Clock => ({
    now: () => clock.now(),
    monotonic: () => clock.monotonic() + lostMs,
    sleep: (ms, sleepOptions) => clock.sleep(ms, sleepOptions),
  });
  const started = await startWithPeers(t, options, withLostTime);
  for (let round = 0; round < 2; round += 1) {
    lostMs += 3_000;
    await started.clock.advance(timing.pingIntervalMs);
  }
  return started;
}

t.test("a starved node pings less often, says so, and recovers by itself", async (t) => {
  const { a, clock } = await startStarved(t);
  a.streamedPings.length = 0;
  await clock.advance(2 * maxSlowdown * timing.pingIntervalMs);
  const ping = { incarnation: 5, slowdown: maxSlowdown };
  t.strictSame(a.streamedPings.splice(0), [ping, ping]);
  await clock.advance(slowdownHoldMs);
  a.streamedPings.length = 0;
  await clock.advance(10 * timing.pingIntervalMs);
  t.equal(a.streamedPings.length, 10);
  t.strictSame(a.published, [], "the long intervals cause no suspicion");
});

t.test("a member that reports a slowdown is pinged less often, and suspected later", async (t) => {
  const { a, admit, clock } = await startWithPeers(t);
  await admit("a");
  await a.ping({ incarnation: 1, slowdown: 4 });
  a.isUnresponsive = true;
  a.streamedPings.length = 0;
  await clock.advance(4 * timing.silenceMs);
  t.equal(a.streamedPings.length, 1);
  t.strictSame(a.published, []);
  await clock.advance(timing.pingIntervalMs);
  const suspicion = { ...claim("a", "suspect"), slowdown: 4 };
  t.strictSame(a.published, [{ kind: "claims", claims: [suspicion] }]);
});

t.test("a slow member gets longer to refute, but not beyond the limit", async (t) => {
  const { a, b, clock, statusOf } = await startWithPeers(t);
  await a.sendClaims({ ...claim("b", "suspect"), slowdown: 1_000 });
  await clock.advance(maxSlowdown * timing.suspicionMaxMs - timing.pingIntervalMs);
  t.equal(statusOf("b"), "suspect");
  await clock.advance(timing.pingIntervalMs);
  t.equal(statusOf("b"), "failed");
  t.strictSame(a.published, [], "only its accusers broadcast that");
  t.strictSame(b.singlePings, [], "and it gets no final ping yet");
});

t.test("a slow member keeps its connection for a while after it was marked failed", async (t) => {
  const { a, b, clock, dropped } = await startWithPeers(t);
  b.isUnresponsive = true;
  await a.sendClaims({ ...claim("b", "failed"), slowdown: 2 });
  await clock.advance(slowdownHoldMs);
  t.strictSame(dropped, []);
  await clock.advance(slowdownHoldMs);
  t.strictSame(dropped, ["b"]);
});

t.test("only the watchers of a failed member drop its connection at once", async (t) => {
  const { a, connect, admit, clock, dropped } = await startWithPeers(t);
  const others = [..."cdef"].map(connect);
  await admit("a", "b", ..."cdef");
  for (const peer of others) await peer.ping({ incarnation: 1 });
  await clock.advance(timing.pingIntervalMs);
  const unwatched = others.find(({ openStreams }) => openStreams === 0);
  assert(unwatched !== undefined, "a node watches three of its six peers");
  unwatched.isUnresponsive = true;
  await a.sendClaims(claim(unwatched.network.self, "failed"));
  await clock.advance(19_000);
  t.strictSame(dropped, []);
  await clock.advance(1_000);
  t.strictSame(dropped, [unwatched.network.self]);
});

t.test("a starved node merges its reports, but refutes at once", async (t) => {
  const { gossip, a, clock } = await startStarved(t);
  for (let times = 0; times < 20; times += 1) {
    gossip.publish(Buffer.alloc(1));
    await clock.advance(100);
  }
  t.equal(a.published.splice(0).length, 1, "only the first report is sent");
  await a.sendClaims(claim(self, "suspect", 5));
  const refutation = { ...claim(self, "alive", 6), slowdown: maxSlowdown };
  t.strictSame(a.published.splice(0), [{ kind: "claims", claims: [refutation] }]);
  await clock.advance(2_000);
  hasWhole(t, a.published, [{ record: { version: 20 } }], "then the last one");
});

t.test("a starved node checks one signature and notifies once per batch of deltas", async (t) => {
  let checks = 0;
  const signer = simSigner(self, { onVerify: () => (checks += 1) });
  const { gossip, a, clock, held } = await startStarved(t, { signer });
  await a.publish({ kind: "record", record: record("a") });
  let notifications = 0;
  gossip.records.subscribe(() => (notifications += 1));
  checks = 0;
  for (let version = 2; version <= 10; version += 1) {
    const { epoch, signature } = record("a", { version });
    const patch = [[0, 1]] as const;
    await a.publish({ kind: "delta", epoch, base: version - 1, version, patch, signature });
  }
  await clock.advance(1_000);
  t.strictSame(held(), ["a 1.10"]);
  t.strictSame({ checks, notifications }, { checks: 1, notifications: 1 });
});
