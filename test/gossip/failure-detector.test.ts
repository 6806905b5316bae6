import t from "tap";
import { FailureDetector, type FailureDetectorOptions } from "../../src/gossip/failure-detector.ts";
import { gossipTimings, type MemberStatus } from "../../src/gossip/index.ts";
import type { IndirectProbeResult } from "../../src/gossip/prober.ts";
import { selectNeighbours, selectWatchTargets } from "../../src/gossip/watch-ring.ts";
import { type NodeId, nodeId, seededRandom } from "../../src/lib/index.ts";
import { NetworkError } from "../../src/transport/index.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";
import { hasWhole } from "../match-whole.ts";

/** Tests the failure detector against scripted peers. */

const timing = gossipTimings.lan;
const self = nodeId("self");
const target = nodeId("target");

type Script = {
  readonly others?: Readonly<Record<string, MemberStatus>>;
  /** Whether a node acknowledges direct pings. */
  readonly responds?: (node: NodeId) => boolean;
  /** The result of an indirect probe. Undefined if the helper does not respond. */
  readonly helper?: (helper: NodeId, target: NodeId) => boolean | "refused" | undefined;
  /** Whether a node constantly sends other traffic. */
  readonly hasTraffic?: (node: NodeId) => boolean;
  /** Whether failed pings are refused instead of timing out. */
  readonly isRefused?: boolean;
};

class Harness implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly suspected: NodeId[] = [];
  readonly isolated: boolean[] = [];
  readonly pinged: NodeId[] = [];
  readonly targetPingedMs: number[] = [];
  readonly gone: NodeId[] = [];
  readonly stalled: NodeId[] = [];
  readonly probes: (readonly [NodeId, NodeId])[] = [];
  script: Script;
  /** Duration of a simulated local stall, by which timers are late. */
  frozenMs = 0;
  ticks = 0;
  readonly detector: FailureDetector;
  readonly #stopping = new AbortController();
  readonly #running: Promise<void>;

  constructor(script: Script, options: Partial<FailureDetectorOptions> = {}) {
    this.script = script;
    this.detector = new FailureDetector({
      self,
      timing,
      clock: {
        now: () => this.clock.now(),
        monotonic: () => this.clock.monotonic() + this.frozenMs,
        sleep: (ms, options) => this.clock.sleep(ms, options),
      },
      random: seededRandom(3),
      members: () =>
        Object.entries({ [self]: "alive" as const, ...this.script.others }).map(([id, status]) => ({
          nodeId: nodeId(id),
          status,
          incarnation: 1,
          sinceMs: 0,
          suspectedBy: new Set<NodeId>(),
          isGone: false,
        })),
      lastContactMs: (node) =>
        this.script.hasTraffic?.(node) === true
          ? this.clock.monotonic() + this.frozenMs
          : undefined,
      isConnected: () => true,
      hasOpenStream: (node) => this.pinged.includes(node),
      ping: (node) => this.#ping(node),
      indirectPing: (helper, node) => {
        this.probes.push([helper, node]);
        const result = this.script.helper?.(helper, node);
        if (typeof result !== "boolean") return Promise.resolve(result);
        return Promise.resolve(result ? "acked" : "unresponsive");
      },
      onUnresponsive: (node, { isGone }) => {
        this.suspected.push(node);
        if (isGone) this.gone.push(node);
      },
      onIsolated: (isIsolated) => this.isolated.push(isIsolated),
      onStalled: (node) => this.stalled.push(node),
      onReleased: () => undefined,
      onTick: ({ isGoneOnly }) => {
        if (!isGoneOnly) this.ticks += 1;
      },
      ...options,
    });
    this.#running = this.detector.run(this.#stopping.signal);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stopping.abort(new Error("the test ends"));
    await this.#running;
  }

  #ping(node: NodeId): Promise<void> {
    this.pinged.push(node);
    if (node === target) this.targetPingedMs.push(this.clock.monotonic());
    if (this.script.responds?.(node) !== true) {
      const refusal = new NetworkError("unreachable", "nothing listens there");
      return Promise.reject(this.script.isRefused === true ? refusal : new Error("no response"));
    }
    this.detector.recordContact(node);
    return Promise.resolve();
  }
}

/** Small enough that this node watches every member. */
const few = { target: "alive", h1: "alive", h2: "alive" } as const;
const many = { ...few, h3: "alive", h4: "alive" } as const;
const allButTarget = (node: NodeId) => node !== target;

const cases: readonly {
  readonly name: string;
  readonly script: Script;
  readonly isSuspected: boolean;
  readonly isIsolated: boolean;
}[] = [
  {
    name: "a responsive member is neither suspected nor probed indirectly",
    script: { others: few, responds: () => true },
    isSuspected: false,
    isIsolated: false,
  },
  {
    name: "a member that fails direct and indirect probes is suspected",
    script: { others: few, responds: allButTarget, helper: () => false },
    isSuspected: true,
    isIsolated: false,
  },
  {
    name: "a member that one helper reaches is not suspected",
    script: { others: few, responds: allButTarget, helper: (helper) => helper === "h1" },
    isSuspected: false,
    isIsolated: false,
  },
  {
    name: "unresponsive helpers cause neither suspicion nor isolation while other traffic arrives",
    script: { others: few, responds: allButTarget, helper: () => undefined },
    isSuspected: false,
    isIsolated: false,
  },
  {
    name: "a node that reaches no member is isolated and suspects none",
    script: { others: few, responds: () => false, helper: () => undefined },
    isSuspected: false,
    isIsolated: true,
  },
  {
    name: "without helpers, a failed direct ping causes a suspicion",
    script: { others: { target: "alive" }, responds: () => false },
    isSuspected: true,
    isIsolated: false,
  },
  {
    name: "failed and suspect members are not used as helpers",
    script: {
      others: { target: "alive", h1: "failed", h2: "suspect" },
      responds: allButTarget,
      helper: () => true,
    },
    isSuspected: true,
    isIsolated: false,
  },
];

for (const { name, script, isSuspected, isIsolated } of cases) {
  t.test(name, async (t) => {
    await using harness = new Harness(script);
    await harness.clock.advance(6_000);
    t.equal(harness.suspected.includes(target), isSuspected);
    t.equal(harness.isolated.at(-1) ?? false, isIsolated);
    if (script.responds?.(target) === true) t.strictSame(harness.probes, []);
  });
}

t.test("no member is suspected before silenceMs has passed", async (t) => {
  await using harness = new Harness({ others: few, responds: allButTarget, helper: () => false });
  await harness.clock.advance(timing.silenceMs);
  t.strictSame(harness.suspected, []);
  await harness.clock.advance(2 * timing.pingIntervalMs);
  t.strictSame([...new Set(harness.suspected)], [target]);
});

t.test("a member that only others reach is listed as unreached until it responds", async (t) => {
  const cut = { others: few, responds: allButTarget, helper: () => true };
  await using harness = new Harness(cut);
  const after = async (ms: number, script: Script = cut) => {
    harness.script = script;
    await harness.clock.advance(ms);
    return harness.detector.unreached();
  };
  t.strictSame(await after(6 * timing.silenceMs), [], "not yet, since it may be busy");
  t.strictSame(await after(3 * timing.silenceMs), [target]);
  t.strictSame(await after(timing.pingIntervalMs, { ...cut, responds: () => true }), []);
  t.strictSame(await after(9 * timing.silenceMs), [target]);
  t.strictSame(
    await after(3 * timing.silenceMs, { ...cut, helper: () => false }),
    [],
    "not if the helpers fail too",
  );
  t.strictSame(await after(9 * timing.silenceMs), [target]);
  const left = { ...cut, others: { ...few, target: "failed" } } as const;
  t.strictSame(await after(timing.pingIntervalMs, left), [], "not if it is marked failed");
});

t.test("a stalled connection is reported before the member is listed as unreached", async (t) => {
  const cut = { others: few, responds: allButTarget, helper: () => true };
  await using harness = new Harness(cut);
  await harness.clock.advance(5 * timing.silenceMs);
  t.strictSame(harness.stalled, [], "not yet, since it may be busy");
  await harness.clock.advance(2 * timing.silenceMs);
  t.strictSame([harness.stalled, harness.detector.unreached()], [[target], []]);
  await harness.clock.advance(5 * timing.silenceMs);
  t.strictSame(harness.stalled, [target, target], "the replacement connection is reported too");
  harness.script = { ...cut, hasTraffic: () => true };
  await harness.clock.advance(20 * timing.silenceMs);
  t.strictSame(harness.stalled, [target, target], "a connection with traffic is not");
  t.strictSame(harness.detector.unreached(), []);
});

t.test("a helper's late ack does not count as direct contact", async (t) => {
  const harness: Harness = new Harness(
    { others: few, responds: () => true },
    {
      indirectPing: async (_, __, { signal }) => {
        await harness.clock.sleep(0.7 * timing.pingIntervalMs, { signal });
        return "acked";
      },
    },
  );
  await using _ = harness;
  await harness.clock.advance(timing.pingIntervalMs);
  harness.script = { others: few, responds: allButTarget };
  await harness.clock.advance(10 * timing.silenceMs);
  t.strictSame(harness.detector.unreached(), [target]);
});

t.test("an indirect probe uses three helpers, excluding the target and this node", async (t) => {
  await using harness = new Harness({ others: many, responds: () => false, helper: () => false });
  await harness.clock.advance(timing.silenceMs + timing.pingIntervalMs);
  const byTarget = Map.groupBy(harness.probes, ([, node]) => node);
  t.equal(byTarget.size, 3, "three of the five peers are watched");
  for (const [node, probes] of byTarget) {
    const names = probes.map(([helper]) => helper);
    t.equal(new Set(names).size, 3, `three distinct helpers for ${node}`);
    t.notOk(names.includes(self) || names.includes(node));
  }
});

t.test("helpers are the member's neighbours, unless none of them has responded", async (t) => {
  const names = Array.from({ length: 40 }, (_, at) => nodeId(`n${at}`));
  const others = Object.fromEntries(names.map((name) => [name, "alive" as const]));
  const [silent = target] = selectWatchTargets(self, names);
  const neighbours = selectNeighbours(silent, [self, ...names]);
  await using harness = new Harness({ others, responds: (node) => node !== silent });
  const takeStrangers = () => harness.probes.splice(0).filter(([node]) => !neighbours.has(node));
  await harness.clock.advance(2 * timing.pingIntervalMs);
  t.equal(harness.probes.length, 3);
  t.strictSame(takeStrangers(), []);
  await harness.clock.advance(timing.pingIntervalMs);
  t.not(takeStrangers().length, 0);
});

t.test("traffic from an unwatched member prevents isolation", async (t) => {
  const others = Object.keys(many).map(nodeId);
  const watched = selectWatchTargets(self, others);
  const hasTraffic = (node: NodeId) => others.includes(node) && !watched.includes(node);
  t.ok(others.some(hasTraffic));
  await using harness = new Harness({ others: many, responds: () => false, hasTraffic });
  await harness.clock.advance(6_000);
  t.strictSame(harness.isolated, []);
});

t.test("any contact ends isolation", async (t) => {
  await using harness = new Harness({
    others: few,
    responds: () => false,
    helper: () => undefined,
  });
  await harness.clock.advance(4_000);
  t.strictSame(harness.isolated, [true], "reported once");
  harness.detector.recordContact(nodeId("h2"));
  t.strictSame(harness.isolated, [true, false]);
});

t.test("a member with other traffic is pinged only once that traffic stops", async (t) => {
  const hasTraffic = (node: NodeId) => node === target;
  await using harness = new Harness({ others: few, responds: () => true, hasTraffic });
  await harness.clock.advance(10_000);
  const pings = (node: NodeId) => harness.pinged.filter((pinged) => pinged === node).length;
  t.equal(pings(target), 1, "one ping opens the watch stream");
  t.ok(pings(nodeId("h1")) > 10);
  harness.script = { others: few, responds: allButTarget, helper: () => false };
  await harness.clock.advance(timing.silenceMs + timing.pingIntervalMs);
  t.strictSame([...new Set(harness.suspected)], [target]);
});

t.test("a suspect member is pinged despite other traffic", async (t) => {
  const others = { ...few, target: "suspect" } as const;
  await using harness = new Harness({ others, responds: () => true, hasTraffic: () => true });
  await harness.clock.advance(5_000);
  t.ok(
    harness.pinged.filter((node) => node === target).length > 5,
    "only an ack clears the suspicion",
  );
});

t.test("a failed member is still pinged, but not probed indirectly", async (t) => {
  await using harness = new Harness({
    others: { ...few, target: "failed" },
    responds: allButTarget,
    helper: () => undefined,
  });
  await harness.clock.advance(60_000);
  const tries = harness.pinged.filter((node) => node === target).length;
  t.ok(tries >= 12 && tries < 40, `pinged ${tries} times in a minute`);
  t.strictSame([harness.probes, harness.suspected, harness.isolated], [[], [], []]);
});

t.test(
  "a member that left is still pinged, since it may not be able to dial when it returns",
  async (t) => {
    await using harness = new Harness({
      others: { ...few, target: "left" },
      responds: allButTarget,
    });
    await harness.clock.advance(5_000);
    t.ok(harness.pinged.includes(target));
    t.strictSame(harness.suspected, []);
    t.ok(harness.pinged.includes(nodeId("h1")));
  },
);

t.test("after a local stall, no member is suspected for several rounds", async (t) => {
  await using harness = new Harness({ others: few, responds: () => true });
  await harness.clock.advance(2_000);
  harness.script = { others: few, responds: allButTarget, helper: () => false };
  const before = harness.ticks;
  harness.frozenMs = 10_000;
  await harness.clock.advance(timing.pingIntervalMs);
  await harness.clock.advance(2 * timing.pingIntervalMs);
  t.strictSame(harness.suspected, [], "the stall explains the timeout");
  t.equal(harness.ticks, before, "no suspicion expires meanwhile");
  await harness.clock.advance(10_000);
  t.ok(harness.suspected.includes(target), "a lasting failure is detected");
  t.ok(harness.ticks > before);
});

t.test("a member has at most one ping in flight", async (t) => {
  const clock = new VirtualClock();
  const stopping = new AbortController();
  let pings = 0;
  const detector = new FailureDetector({
    self,
    timing,
    clock,
    random: seededRandom(1),
    members: () =>
      [self, target].map((id) => {
        return {
          nodeId: id,
          status: "alive",
          incarnation: 1,
          sinceMs: 0,
          suspectedBy: new Set(),
          isGone: false,
        };
      }),
    lastContactMs: () => undefined,
    isConnected: () => true,
    hasOpenStream: () => false,
    ping: () => {
      pings += 1;
      return new Promise(() => undefined);
    },
    indirectPing: () => Promise.resolve(undefined),
    onUnresponsive: () => undefined,
    onIsolated: () => undefined,
    onStalled: () => undefined,
    onReleased: () => undefined,
    onTick: () => undefined,
  });
  const running = detector.run(stopping.signal);
  await clock.advance(10_000);
  t.equal(pings, 1);
  stopping.abort(new Error("the test ends"));
  await running;
});

for (const [name, isRefused, helper, expected] of [
  ["all probes are refused", true, "refused", "gone"],
  ["a helper's probe times out", true, false, "unresponsive"],
  ["only the helpers are refused", false, "refused", "not yet"],
  ["a helper reaches it", true, true, "not yet"],
] as const) {
  t.test(`before silenceMs, the verdict is "${expected}" if ${name}`, async (t) => {
    await using harness = new Harness({ others: few, responds: () => true });
    await harness.clock.advance(100);
    harness.script = { others: few, responds: allButTarget, helper: () => helper, isRefused };
    await harness.clock.advance(timing.pingIntervalMs);
    t.equal(harness.suspected.length > 0, expected !== "not yet");
    t.equal(harness.gone.length > 0, expected === "gone");
  });
}

t.test("a refusal does not prove an exit before the member's first ack", async (t) => {
  const script = { others: few, responds: allButTarget, isRefused: true } as const;
  await using harness = new Harness({ ...script, helper: () => "refused" });
  await harness.clock.advance(4 * timing.pingIntervalMs);
  t.ok(harness.suspected.includes(target), "the member is still suspected");
  t.strictSame(harness.gone, []);
  harness.script = { others: few, responds: () => true };
  await harness.clock.advance(timing.pingIntervalMs);
  harness.script = { ...script, helper: () => "refused" };
  await harness.clock.advance(timing.pingIntervalMs);
  t.ok(harness.gone.includes(target), "it does after an ack");
});

t.test("a broken stream triggers an immediate ping and indirect probe", async (t) => {
  await using harness = new Harness({ others: few, responds: () => true });
  await harness.clock.advance(timing.pingIntervalMs + 100);
  harness.script = {
    others: few,
    responds: allButTarget,
    helper: () => "refused",
    isRefused: true,
  };
  harness.detector.onStreamBroken(target);
  await harness.clock.advance(1);
  t.strictSame(harness.gone, [target]);
});

t.test(
  "a broken stream also triggers a probe of a member that recovered from a failure",
  async (t) => {
    await using harness = new Harness({
      others: { ...few, target: "failed" },
      responds: () => true,
    });
    await harness.clock.advance(timing.pingIntervalMs);
    harness.script = { others: few, responds: () => true, hasTraffic: (node) => node === target };
    await harness.clock.advance(2 * timing.pingIntervalMs + 100);
    harness.script = {
      others: few,
      responds: allButTarget,
      helper: () => "refused",
      isRefused: true,
    };
    harness.detector.onStreamBroken(target);
    await harness.clock.advance(1);
    t.strictSame(harness.gone, [target]);
  },
);

t.test(
  "a member with other traffic is pinged until its first ack, so that its exit is detected",
  async (t) => {
    const hasTraffic = (node: NodeId) => node === target;
    await using harness = new Harness({ others: few, responds: allButTarget, hasTraffic });
    await harness.clock.advance(timing.pingIntervalMs / 2);
    harness.script = { others: few, responds: () => true, hasTraffic };
    await harness.clock.advance(2 * timing.pingIntervalMs);
    harness.script = {
      others: few,
      responds: allButTarget,
      helper: () => "refused",
      isRefused: true,
    };
    harness.detector.onStreamBroken(target);
    await harness.clock.advance(1);
    t.strictSame(harness.gone, [target]);
  },
);

t.test("a flapping stream does not trigger a ping each time", async (t) => {
  await using harness = new Harness({ others: few, responds: () => true });
  await harness.clock.advance(timing.pingIntervalMs + 100);
  const before = harness.pinged.length;
  for (let time = 0; time < 50; time += 1) {
    harness.detector.onStreamBroken(target);
    await harness.clock.advance(1);
  }
  t.equal(harness.pinged.length - before, 1);
  harness.detector.onStreamBroken(nodeId("outsider"));
  t.equal(harness.pinged.length - before, 1, "an unwatched member is not pinged");
});

t.test("a refused connection proves an exit even after a local stall", async (t) => {
  await using harness = new Harness({ others: few, responds: () => true });
  await harness.clock.advance(2_000);
  harness.script = {
    others: few,
    responds: allButTarget,
    helper: () => "refused",
    isRefused: true,
  };
  harness.frozenMs = 10_000;
  await harness.clock.advance(2 * timing.pingIntervalMs);
  t.ok(harness.gone.includes(target));
});

t.test("pings to a failed member back off exponentially until it responds", async (t) => {
  const others = { target: "failed" } as const;
  const options = { timing: { ...timing, pingIntervalMs: 250 }, random: { next: () => 0.5 } };
  await using harness = new Harness({ others, isRefused: true }, options);
  await harness.clock.advance(13_500);
  t.strictSame(harness.targetPingedMs.splice(0), [0, 250, 750, 1_500, 3_000, 6_000, 9_750, 13_500]);
  harness.script = { others, responds: () => true };
  await harness.clock.advance(3_750);
  harness.script = { others };
  await harness.clock.advance(1_000);
  t.strictSame(harness.targetPingedMs, [17_250, 17_500, 17_750, 18_250]);
  t.strictSame(harness.suspected, [], "it is not suspected again");
});

t.test("a member that is not marked failed is pinged every round", async (t) => {
  await using harness = new Harness({ others: few, responds: allButTarget });
  await harness.clock.advance(4_000);
  t.strictSame(harness.targetPingedMs, [0, 1_000, 2_000, 3_000, 4_000]);
});

t.test("the next member on the ring is watched while a watched one is failed", async (t) => {
  const all = Object.keys(many).map(nodeId);
  const [failed = target] = selectWatchTargets(self, all);
  const watched = selectWatchTargets(
    self,
    all.filter((node) => node !== failed),
  );
  const released: NodeId[] = [];
  const script = { others: { ...many, [failed]: "failed" }, responds: () => true } as const;
  await using harness = new Harness(script, { onReleased: (node) => released.push(node) });
  t.strictSame(harness.pinged, [...watched, failed]);
  harness.script = { ...script, others: many };
  await harness.clock.advance(2_000);
  t.strictSame(released, watched.slice(-1));
});

for (const [lateMs, expected] of [
  [500, [false, false, false, false, false, false, false]],
  [501, [false, true, true, true, false, false]],
] as const) {
  t.test(
    `a round that is ${lateMs} ms late ${lateMs > 500 ? "delays" : "does not delay"} suspicion expiry`,
    async (t) => {
      const goneOnly: boolean[] = [];
      await using harness = new Harness(
        {},
        { onTick: ({ isGoneOnly }) => goneOnly.push(isGoneOnly) },
      );
      harness.frozenMs = lateMs;
      await harness.clock.advance(6_000);
      t.strictSame(goneOnly, expected);
    },
  );
}

t.test("the round timer has a slack of one sixth of the interval", async (t) => {
  const clock = new VirtualClock();
  const sleeps = t.capture(clock, "sleep", clock.sleep);
  await using _ = new Harness({}, { clock, timing: { ...timing, pingIntervalMs: 600 } });
  hasWhole(t, sleeps()[0]?.args, [600, { slackMs: 100 }]);
});

for (const [name, lastContactMs, isOpen, frozenMs, pings] of [
  ["seen 599 ms ago is not pinged", 401, true, 0, 1],
  ["seen 600 ms ago is pinged", 400, true, 0, 2],
  ["just seen is pinged if no stream is open", 1_000, false, 0, 2],
  ["just seen is pinged after a local stall", 2_000, true, 1_000, 2],
] as const) {
  t.test(`a member that was ${name}`, async (t) => {
    const options = { lastContactMs: () => lastContactMs, hasOpenStream: () => isOpen };
    await using harness = new Harness({ others: few, responds: () => true }, options);
    harness.frozenMs = frozenMs;
    await harness.clock.advance(1_000);
    t.equal(harness.targetPingedMs.length, pings);
  });
}

t.test(
  "an isolated node also pings members with other traffic, since an ack ends isolation",
  async (t) => {
    await using harness = new Harness({ others: few, responds: () => true });
    harness.script = { others: few };
    await harness.clock.advance(2_000);
    harness.script = { others: few, responds: () => true, hasTraffic: () => true };
    await harness.clock.advance(1_000);
    t.strictSame(harness.isolated, [true, false]);
  },
);

t.test(
  "an indirect probe starts after silenceMs, and its success restarts that timer",
  async (t) => {
    const script = { others: few, responds: allButTarget, helper: () => true };
    await using harness = new Harness(script, { timing: { ...timing, silenceMs: 2_000 } });
    const probes: number[] = [];
    for (let round = 0; round < 6; round += 1) {
      await harness.clock.advance(1_000);
      probes.push(harness.probes.splice(0).length);
    }
    t.strictSame(probes, [0, 0, 2, 0, 0, 2]);
  },
);

t.test("a node is isolated once silenceMs has passed since its last contact", async (t) => {
  await using harness = new Harness({ others: few });
  await harness.clock.advance(2_000 - timing.silenceMs);
  harness.detector.recordContact(nodeId("h1"));
  await harness.clock.advance(timing.silenceMs);
  t.strictSame(harness.isolated, []);
  await harness.clock.advance(1_000);
  t.strictSame(harness.isolated, [true]);
});

t.test("helper selection does not depend on member order", async (t) => {
  const others = { h2: "alive", target: "alive", h1: "alive" } as const;
  await using harness = new Harness(
    { others, responds: allButTarget },
    { random: { next: () => 0 } },
  );
  await harness.clock.advance(2_000);
  t.strictSame(
    harness.probes.map(([helper]) => helper),
    ["h1", "h2"],
  );
});

for (const [name, act, expected] of [
  ["counts once, however long it takes", () => undefined, [target]],
  [
    "is ignored if the member has been seen since",
    (harness: Harness) => harness.detector.recordContact(target),
    [],
  ],
  [
    "is ignored if this node has stopped since",
    (harness: Harness) => harness[Symbol.asyncDispose](),
    [],
  ],
] as const) {
  t.test(`an indirect probe's result ${name}`, async (t) => {
    const result = Promise.withResolvers<IndirectProbeResult>();
    await using harness = new Harness(
      { others: few, responds: allButTarget },
      { indirectPing: () => result.promise },
    );
    await harness.clock.advance(4_000);
    await act(harness);
    result.resolve("unresponsive");
    await harness.clock.advance(0);
    t.strictSame(harness.suspected, expected);
  });
}

for (const [isRefused, probes] of [
  [false, 0],
  [true, 8],
] as const) {
  t.test(
    `after a local stall, no member is suspected for ${isRefused ? "a refusal that only this node gets" : "silence"}`,
    async (t) => {
      await using harness = new Harness({ others: few, responds: () => true });
      harness.script = { others: few, responds: allButTarget, helper: () => false, isRefused };
      harness.frozenMs = 10_000;
      await harness.clock.advance(4_000);
      t.strictSame([harness.probes.length, harness.suspected], [probes, []]);
      await harness.clock.advance(1_000);
      t.equal(harness.suspected[0], target, "until four rounds have passed");
    },
  );
}

t.test("a member is not marked gone if only the helpers are refused", async (t) => {
  await using harness = new Harness({ others: few, responds: () => true });
  harness.script = { others: few, responds: allButTarget, helper: () => "refused" };
  await harness.clock.advance(2_000);
  t.strictSame([harness.suspected, harness.gone], [[target], []]);
});

t.test(
  "a broken stream triggers at most one ping per interval, and none after a stop",
  async (t) => {
    await using harness = new Harness({ others: few, responds: () => true });
    for (const afterMs of [100, 999, 1]) {
      await harness.clock.advance(afterMs);
      harness.detector.onStreamBroken(target);
    }
    await harness[Symbol.asyncDispose]();
    await harness.clock.advance(2_000);
    harness.detector.onStreamBroken(target);
    t.strictSame(harness.targetPingedMs, [0, 100, 1_000, 1_100]);
  },
);

t.test("with wan timing, a member is pinged every second round until it is silent", async (t) => {
  const others = { target: "alive", helper: "alive" } as const;
  const script = { others, responds: () => true, helper: () => false };
  await using harness = new Harness(script, { timing: gossipTimings.wan });
  await harness.clock.advance(6_000);
  t.strictSame(harness.targetPingedMs.splice(0), [0, 2_000, 4_000, 6_000]);
  harness.script = { ...script, responds: (node) => node !== target };
  await harness.clock.advance(3_999);
  t.strictSame(harness.targetPingedMs, [8_000, 9_000]);
  t.strictSame(harness.probes, [], "an ack may take two seconds");
  await harness.clock.advance(1);
  t.strictSame(harness.suspected, [target]);
});
