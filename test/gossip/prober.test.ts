import t, { type Test } from "tap";
import { type Claim, gossipTimings } from "../../src/gossip/index.ts";
import { Prober } from "../../src/gossip/prober.ts";
import { type NodeId, nodeId } from "../../src/lib/index.ts";
import { createMemoryNetwork } from "../../src/transport/index.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { claim, self } from "./scripted-peers.ts";

const timing = gossipTimings.lan;
const [helper, target] = [nodeId("helper"), nodeId("target")];

/** Starts three probers. Messages to the `slow` one take a minute. */
function setUp(t: Test, { known, slow }: { known?: Claim | undefined; slow?: NodeId } = {}) {
  const clock = new VirtualClock();
  const hub = createMemoryNetwork({ clock, delayMs: (_, to) => (to === slow ? 60_000 : 0) });
  const stopping = new AbortController();
  t.teardown(() => stopping.abort());
  const { signal } = stopping;
  const events: string[] = [];
  const start = (node: NodeId, incarnation: number) =>
    new Prober({
      network: hub.join(node),
      clock,
      timing,
      incarnation: () => incarnation,
      slowdown: () => 1,
      getClaim: () => known,
      onClaimAboutSelf: ({ status }, from) => events.push(`${from} claims ${node} ${status}`),
      onContact: (from, ping) => events.push(`${node} sees ${from} ${ping.incarnation}`),
      onBroken: () => undefined,
      signal,
    });
  start(helper, 2);
  start(target, 3);
  return { prober: start(self, 1), hub, clock, events, signal };
}

t.test("a ping records contact on both sides and carries any claim to refute", async (t) => {
  const contacts = ["target sees self 1", "self sees target 3"];
  for (const [known, expected] of [
    [undefined, contacts],
    [claim(target, "alive"), contacts],
    [claim(target, "suspect"), ["self claims target suspect", ...contacts]],
  ] as const) {
    const { prober, events, signal } = setUp(t, { known });
    await prober.pingOnce(target, { timeoutMs: 1, signal });
    t.strictSame([events.splice(0), prober.hasOpenStream(target)], [expected, false]);
    await prober.ping(target, { slowdown: 1, signal });
    t.strictSame([events, prober.hasOpenStream(target)], [expected, true]);
  }
});

t.test("an indirect ping distinguishes an ack, a refusal and an unreachable helper", async (t) => {
  const { prober, hub, signal } = setUp(t);
  t.equal(await prober.indirectPing(helper, target, { slowdown: 1, signal }), "acked");
  hub.cut(helper, target);
  t.equal(await prober.indirectPing(helper, target, { slowdown: 1, signal }), "refused");
  hub.cut(self, helper);
  t.equal(await prober.indirectPing(helper, target, { slowdown: 1, signal }), undefined);
});

for (const [slow, afterMs, expected] of [
  [target, timing.helperPingTimeoutMs, "unresponsive"],
  [helper, timing.indirectTimeoutMs, undefined],
] as const) {
  t.test(`an unresponsive ${slow} times out after ${afterMs} ms`, async (t) => {
    const { prober, clock, signal } = setUp(t, { slow });
    const outcome = prober
      .indirectPing(helper, target, { slowdown: 1, signal })
      .then((result) => [result, clock.monotonic()]);
    await clock.advance(5_000);
    t.strictSame(await outcome, [expected, afterMs]);
  });
}
