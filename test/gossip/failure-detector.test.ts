import t from "tap";
import { FailureDetector, type FailureDetectorOptions } from "../../src/gossip/failure-detector.ts";
import { gossipTimings, type MemberStatus } from "../../src/gossip/index.ts";
import type { IndirectProbeResult } from "../../src/gossip/prober.ts";
import { selectWatchTargets } from "../../src/gossip/watch-ring.ts";
import { type NodeId, nodeId, seededRandom } from "../../src/lib/index.ts";
import { NetworkError } from "../../src/transport/index.ts";
import { VirtualClock } from "../agent/virtual-clock.ts";

/** Tests the failure detector against scripted peers. */

const timing = gossipTimings.lan;
const self = nodeId("self");
const target = nodeId("target");

type Script = {
  readonly others?: Readonly<Record<string, MemberStatus>>;
  /** Whether a node acknowledges direct pings. */
  readonly answers?: (node: NodeId) => boolean;
  /** The result of an indirect probe. Undefined if the helper does not respond. */
  readonly helper?: (helper: NodeId, target: NodeId) => boolean | "refused" | undefined;
  /** Whether a node constantly sends other traffic. */
  readonly talks?: (node: NodeId) => boolean;
  /** Whether failed pings are refused instead of timing out. */
  readonly isRefused?: boolean;
};

class Bench implements AsyncDisposable {
  readonly clock = new VirtualClock();
  readonly silent: NodeId[] = [];
  readonly isolated: boolean[] = [];
  readonly pinged: NodeId[] = [];
  readonly targetPingedMs: number[] = [];
  readonly gone: NodeId[] = [];
  readonly stalled: NodeId[] = [];
  readonly asked: (readonly [NodeId, NodeId])[] = [];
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
        this.script.talks?.(node) === true ? this.clock.monotonic() + this.frozenMs : undefined,
      hasOpenStream: (node) => this.pinged.includes(node),
      ping: (node) => this.#ping(node),
      indirectPing: (helper, node) => {
        this.asked.push([helper, node]);
        const reach = this.script.helper?.(helper, node);
        if (typeof reach !== "boolean") return Promise.resolve(reach);
        return Promise.resolve(reach ? "acked" : "unresponsive");
      },
      onUnresponsive: (node, isGone) => {
        this.silent.push(node);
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
    if (this.script.answers?.(node) !== true) {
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
  readonly isSilent: boolean;
  readonly isIsolated: boolean;
}[] = [
  {
    name: "a responsive member is neither suspected nor probed indirectly",
    script: { others: few, answers: () => true },
    isSilent: false,
    isIsolated: false,
  },
  {
    name: "a member that fails direct and indirect probes is suspected",
    script: { others: few, answers: allButTarget, helper: () => false },
    isSilent: true,
    isIsolated: false,
  },
  {
    name: "a member that one helper reaches is not suspected",
    script: { others: few, answers: allButTarget, helper: (helper) => helper === "h1" },
    isSilent: false,
    isIsolated: false,
  },
  {
    name: "unresponsive helpers cause neither suspicion nor isolation while other traffic arrives",
    script: { others: few, answers: allButTarget, helper: () => undefined },
    isSilent: false,
    isIsolated: false,
  },
  {
    name: "a node that reaches no member is isolated and suspects none",
    script: { others: few, answers: () => false, helper: () => undefined },
    isSilent: false,
    isIsolated: true,
  },
  {
    name: "without helpers, a failed direct ping causes a suspicion",
    script: { others: { target: "alive" }, answers: () => false },
    isSilent: true,
    isIsolated: false,
  },
  {
    name: "failed and suspect members are not used as helpers",
    script: {
      others: { target: "alive", h1: "failed", h2: "suspect" },
      answers: allButTarget,
      helper: () => true,
    },
    isSilent: true,
    isIsolated: false,
  },
];

for (const { name, script, isSilent, isIsolated } of cases) {
  t.test(name, async (t) => {
    await using bench = new Bench(script);
    await bench.clock.advance(6_000);
    t.equal(bench.silent.includes(target), isSilent);
    t.equal(bench.isolated.at(-1) ?? false, isIsolated);
    if (script.answers?.(target) === true) t.strictSame(bench.asked, []);
  });
}

t.test("no member is suspected before silenceMs has passed", async (t) => {
  await using bench = new Bench({ others: few, answers: allButTarget, helper: () => false });
  await bench.clock.advance(timing.silenceMs);
  t.strictSame(bench.silent, []);
  await bench.clock.advance(2 * timing.pingIntervalMs);
  t.strictSame([...new Set(bench.silent)], [target]);
});

t.test("a member that only others reach is listed as unreached until it responds", async (t) => {
  const cut = { others: few, answers: allButTarget, helper: () => true };
  await using bench = new Bench(cut);
  const after = async (ms: number, script: Script = cut) => {
    bench.script = script;
    await bench.clock.advance(ms);
    return bench.detector.unreached();
  };
  t.strictSame(await after(6 * timing.silenceMs), [], "not yet, since it may be busy");
  t.strictSame(await after(3 * timing.silenceMs), [target]);
  t.strictSame(await after(timing.pingIntervalMs, { ...cut, answers: () => true }), []);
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
  const cut = { others: few, answers: allButTarget, helper: () => true };
  await using bench = new Bench(cut);
  await bench.clock.advance(5 * timing.silenceMs);
  t.strictSame(bench.stalled, [], "not yet, since it may be busy");
  await bench.clock.advance(2 * timing.silenceMs);
  t.strictSame([bench.stalled, bench.detector.unreached()], [[target], []]);
  await bench.clock.advance(5 * timing.silenceMs);
  t.strictSame(bench.stalled, [target, target], "the replacement connection is reported too");
  bench.script = { ...cut, talks: () => true };
  await bench.clock.advance(20 * timing.silenceMs);
  t.strictSame(bench.stalled, [target, target], "a connection with traffic is not");
  t.strictSame(bench.detector.unreached(), []);
});

t.test("a helper's late ack does not count as direct contact", async (t) => {
  const bench: Bench = new Bench(
    { others: few, answers: () => true },
    {
      indirectPing: async (_, __, signal) => {
        await bench.clock.sleep(0.7 * timing.pingIntervalMs, { signal });
        return "acked";
      },
    },
  );
  await using _ = bench;
  await bench.clock.advance(timing.pingIntervalMs);
  bench.script = { others: few, answers: allButTarget };
  await bench.clock.advance(10 * timing.silenceMs);
  t.strictSame(bench.detector.unreached(), [target]);
});

t.test("an indirect probe uses three helpers, excluding the target and this node", async (t) => {
  await using bench = new Bench({ others: many, answers: () => false, helper: () => false });
  await bench.clock.advance(timing.silenceMs + timing.pingIntervalMs);
  const byTarget = Map.groupBy(bench.asked, ([, node]) => node);
  t.equal(byTarget.size, 3, "three of the five peers are watched");
  for (const [node, asked] of byTarget) {
    const names = asked.map(([helper]) => helper);
    t.equal(new Set(names).size, 3, `three distinct helpers for ${node}`);
    t.notOk(names.includes(self) || names.includes(node));
  }
});

t.test("traffic from an unwatched member prevents isolation", async (t) => {
  const others = Object.keys(many).map(nodeId);
  const watched = selectWatchTargets(self, others);
  const talks = (node: NodeId) => others.includes(node) && !watched.includes(node);
  t.ok(others.some(talks));
  await using bench = new Bench({ others: many, answers: () => false, talks });
  await bench.clock.advance(6_000);
  t.strictSame(bench.isolated, []);
});

t.test("any contact ends isolation", async (t) => {
  await using bench = new Bench({ others: few, answers: () => false, helper: () => undefined });
  await bench.clock.advance(4_000);
  t.strictSame(bench.isolated, [true], "reported once");
  bench.detector.recordContact(nodeId("h2"));
  t.strictSame(bench.isolated, [true, false]);
});

t.test("a member with other traffic is pinged only once that traffic stops", async (t) => {
  const talks = (node: NodeId) => node === target;
  await using bench = new Bench({ others: few, answers: () => true, talks });
  await bench.clock.advance(10_000);
  const pings = (node: NodeId) => bench.pinged.filter((pinged) => pinged === node).length;
  t.equal(pings(target), 1, "one ping opens the watch stream");
  t.ok(pings(nodeId("h1")) > 10);
  bench.script = { others: few, answers: allButTarget, helper: () => false };
  await bench.clock.advance(timing.silenceMs + timing.pingIntervalMs);
  t.strictSame([...new Set(bench.silent)], [target]);
});

t.test("a suspect member is pinged despite other traffic", async (t) => {
  const others = { ...few, target: "suspect" } as const;
  await using bench = new Bench({ others, answers: () => true, talks: () => true });
  await bench.clock.advance(5_000);
  t.ok(
    bench.pinged.filter((node) => node === target).length > 5,
    "only an ack clears the suspicion",
  );
});

t.test("a failed member is still pinged, but not probed indirectly", async (t) => {
  await using bench = new Bench({
    others: { ...few, target: "failed" },
    answers: allButTarget,
    helper: () => undefined,
  });
  await bench.clock.advance(60_000);
  const tries = bench.pinged.filter((node) => node === target).length;
  t.ok(tries >= 12 && tries < 40, `pinged ${tries} times in a minute`);
  t.strictSame([bench.asked, bench.silent, bench.isolated], [[], [], []]);
});

t.test("a member that left is not pinged", async (t) => {
  await using bench = new Bench({ others: { ...few, target: "left" }, answers: () => true });
  await bench.clock.advance(5_000);
  t.notOk(bench.pinged.includes(target));
  t.ok(bench.pinged.includes(nodeId("h1")));
});

t.test("after a local stall, no member is suspected for several rounds", async (t) => {
  await using bench = new Bench({ others: few, answers: () => true });
  await bench.clock.advance(2_000);
  bench.script = { others: few, answers: allButTarget, helper: () => false };
  const before = bench.ticks;
  bench.frozenMs = 10_000;
  await bench.clock.advance(timing.pingIntervalMs);
  await bench.clock.advance(2 * timing.pingIntervalMs);
  t.strictSame(bench.silent, [], "the stall explains the timeout");
  t.equal(bench.ticks, before, "no suspicion expires meanwhile");
  await bench.clock.advance(10_000);
  t.ok(bench.silent.includes(target), "a lasting failure is detected");
  t.ok(bench.ticks > before);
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

for (const [name, isRefused, helper, wanted] of [
  ["all probes are refused", true, "refused", "gone"],
  ["a helper's probe times out", true, false, "unresponsive"],
  ["only the helpers are refused", false, "refused", "not yet"],
  ["a helper reaches it", true, true, "not yet"],
] as const) {
  t.test(`before silenceMs, the verdict is "${wanted}" if ${name}`, async (t) => {
    await using bench = new Bench({ others: few, answers: () => true });
    await bench.clock.advance(100);
    bench.script = { others: few, answers: allButTarget, helper: () => helper, isRefused };
    await bench.clock.advance(timing.pingIntervalMs);
    t.equal(bench.silent.length > 0, wanted !== "not yet");
    t.equal(bench.gone.length > 0, wanted === "gone");
  });
}

t.test("a refusal does not prove an exit before the member's first ack", async (t) => {
  const script = { others: few, answers: allButTarget, isRefused: true } as const;
  await using bench = new Bench({ ...script, helper: () => "refused" });
  await bench.clock.advance(4 * timing.pingIntervalMs);
  t.ok(bench.silent.includes(target), "the member is still suspected");
  t.strictSame(bench.gone, []);
  bench.script = { others: few, answers: () => true };
  await bench.clock.advance(timing.pingIntervalMs);
  bench.script = { ...script, helper: () => "refused" };
  await bench.clock.advance(timing.pingIntervalMs);
  t.ok(bench.gone.includes(target), "it does after an ack");
});

t.test("a broken stream triggers an immediate ping and indirect probe", async (t) => {
  await using bench = new Bench({ others: few, answers: () => true });
  await bench.clock.advance(timing.pingIntervalMs + 100);
  bench.script = { others: few, answers: allButTarget, helper: () => "refused", isRefused: true };
  bench.detector.onStreamBroken(target);
  await bench.clock.advance(1);
  t.strictSame(bench.gone, [target]);
});

t.test(
  "a broken stream also triggers a probe of a member that recovered from a failure",
  async (t) => {
    await using bench = new Bench({ others: { ...few, target: "failed" }, answers: () => true });
    await bench.clock.advance(timing.pingIntervalMs);
    bench.script = { others: few, answers: () => true, talks: (node) => node === target };
    await bench.clock.advance(2 * timing.pingIntervalMs + 100);
    bench.script = { others: few, answers: allButTarget, helper: () => "refused", isRefused: true };
    bench.detector.onStreamBroken(target);
    await bench.clock.advance(1);
    t.strictSame(bench.gone, [target]);
  },
);

t.test(
  "a member with other traffic is pinged until its first ack, so that its exit is detected",
  async (t) => {
    const talks = (node: NodeId) => node === target;
    await using bench = new Bench({ others: few, answers: allButTarget, talks });
    await bench.clock.advance(timing.pingIntervalMs / 2);
    bench.script = { others: few, answers: () => true, talks };
    await bench.clock.advance(2 * timing.pingIntervalMs);
    bench.script = { others: few, answers: allButTarget, helper: () => "refused", isRefused: true };
    bench.detector.onStreamBroken(target);
    await bench.clock.advance(1);
    t.strictSame(bench.gone, [target]);
  },
);

t.test("a flapping stream does not trigger a ping each time", async (t) => {
  await using bench = new Bench({ others: few, answers: () => true });
  await bench.clock.advance(timing.pingIntervalMs + 100);
  const before = bench.pinged.length;
  for (let time = 0; time < 50; time += 1) {
    bench.detector.onStreamBroken(target);
    await bench.clock.advance(1);
  }
  t.equal(bench.pinged.length - before, 1);
  bench.detector.onStreamBroken(nodeId("outsider"));
  t.equal(bench.pinged.length - before, 1, "an unwatched member is not pinged");
});

t.test("a refused connection proves an exit even after a local stall", async (t) => {
  await using bench = new Bench({ others: few, answers: () => true });
  await bench.clock.advance(2_000);
  bench.script = { others: few, answers: allButTarget, helper: () => "refused", isRefused: true };
  bench.frozenMs = 10_000;
  await bench.clock.advance(2 * timing.pingIntervalMs);
  t.ok(bench.gone.includes(target));
});

t.test("pings to a failed member back off exponentially until it responds", async (t) => {
  const others = { target: "failed" } as const;
  const options = { timing: { ...timing, pingIntervalMs: 250 }, random: { next: () => 0.5 } };
  await using bench = new Bench({ others, isRefused: true }, options);
  await bench.clock.advance(13_500);
  t.strictSame(bench.targetPingedMs.splice(0), [0, 250, 750, 1_500, 3_000, 6_000, 9_750, 13_500]);
  bench.script = { others, answers: () => true };
  await bench.clock.advance(3_750);
  bench.script = { others };
  await bench.clock.advance(1_000);
  t.strictSame(bench.targetPingedMs, [17_250, 17_500, 17_750, 18_250]);
  t.strictSame(bench.silent, [], "it is not suspected again");
});

t.test("a member that is not marked failed is pinged every round", async (t) => {
  await using bench = new Bench({ others: few, answers: allButTarget });
  await bench.clock.advance(4_000);
  t.strictSame(bench.targetPingedMs, [0, 1_000, 2_000, 3_000, 4_000]);
});

t.test("the next member on the ring is watched while a watched one is failed", async (t) => {
  const all = Object.keys(many).map(nodeId);
  const [failed = target] = selectWatchTargets(self, all);
  const watched = selectWatchTargets(
    self,
    all.filter((node) => node !== failed),
  );
  const released: NodeId[] = [];
  const script = { others: { ...many, [failed]: "failed" }, answers: () => true } as const;
  await using bench = new Bench(script, { onReleased: (node) => released.push(node) });
  t.strictSame(bench.pinged, [...watched, failed]);
  bench.script = { ...script, others: many };
  await bench.clock.advance(2_000);
  t.strictSame(released, watched.slice(-1));
});

for (const [lateMs, wanted] of [
  [500, [false, false, false, false, false, false, false]],
  [501, [false, true, true, true, false, false]],
] as const) {
  t.test(
    `a round that is ${lateMs} ms late ${lateMs > 500 ? "delays" : "does not delay"} suspicion expiry`,
    async (t) => {
      const goneOnly: boolean[] = [];
      await using bench = new Bench({}, { onTick: ({ isGoneOnly }) => goneOnly.push(isGoneOnly) });
      bench.frozenMs = lateMs;
      await bench.clock.advance(6_000);
      t.strictSame(goneOnly, wanted);
    },
  );
}

t.test("the round timer has a slack of one sixth of the interval", async (t) => {
  const clock = new VirtualClock();
  const sleeps = t.capture(clock, "sleep", clock.sleep);
  await using _ = new Bench({}, { clock, timing: { ...timing, pingIntervalMs: 600 } });
  t.has(sleeps()[0]?.args, [600, { slackMs: 100 }]);
});

for (const [name, heardMs, isOpen, frozenMs, pings] of [
  ["seen 599 ms ago is not pinged", 401, true, 0, 1],
  ["seen 600 ms ago is pinged", 400, true, 0, 2],
  ["just seen is pinged if no stream is open", 1_000, false, 0, 2],
  ["just seen is pinged after a local stall", 2_000, true, 1_000, 2],
] as const) {
  t.test(`a member that was ${name}`, async (t) => {
    const options = { lastContactMs: () => heardMs, hasOpenStream: () => isOpen };
    await using bench = new Bench({ others: few, answers: () => true }, options);
    bench.frozenMs = frozenMs;
    await bench.clock.advance(1_000);
    t.equal(bench.targetPingedMs.length, pings);
  });
}

t.test(
  "an isolated node also pings members with other traffic, since an ack ends isolation",
  async (t) => {
    await using bench = new Bench({ others: few, answers: () => true });
    bench.script = { others: few };
    await bench.clock.advance(2_000);
    bench.script = { others: few, answers: () => true, talks: () => true };
    await bench.clock.advance(1_000);
    t.strictSame(bench.isolated, [true, false]);
  },
);

t.test(
  "an indirect probe starts after silenceMs, and its success restarts that timer",
  async (t) => {
    const script = { others: few, answers: allButTarget, helper: () => true };
    await using bench = new Bench(script, { timing: { ...timing, silenceMs: 2_000 } });
    const asked: number[] = [];
    for (let round = 0; round < 6; round += 1) {
      await bench.clock.advance(1_000);
      asked.push(bench.asked.splice(0).length);
    }
    t.strictSame(asked, [0, 0, 2, 0, 0, 2]);
  },
);

t.test("a node is isolated once silenceMs has passed since its last contact", async (t) => {
  await using bench = new Bench({ others: few });
  await bench.clock.advance(2_000 - timing.silenceMs);
  bench.detector.recordContact(nodeId("h1"));
  await bench.clock.advance(timing.silenceMs);
  t.strictSame(bench.isolated, []);
  await bench.clock.advance(1_000);
  t.strictSame(bench.isolated, [true]);
});

t.test("helper selection does not depend on member order", async (t) => {
  const others = { h2: "alive", target: "alive", h1: "alive" } as const;
  await using bench = new Bench({ others, answers: allButTarget }, { random: { next: () => 0 } });
  await bench.clock.advance(2_000);
  t.strictSame(
    bench.asked.map(([helper]) => helper),
    ["h1", "h2"],
  );
});

for (const [name, happen, wanted] of [
  ["counts once, however long it takes", () => undefined, [target]],
  [
    "is ignored if the member has been seen since",
    (bench: Bench) => bench.detector.recordContact(target),
    [],
  ],
  ["is ignored if this node has stopped since", (bench: Bench) => bench[Symbol.asyncDispose](), []],
] as const) {
  t.test(`an indirect probe's result ${name}`, async (t) => {
    const word = Promise.withResolvers<IndirectProbeResult>();
    await using bench = new Bench(
      { others: few, answers: allButTarget },
      { indirectPing: () => word.promise },
    );
    await bench.clock.advance(4_000);
    await happen(bench);
    word.resolve("unresponsive");
    await bench.clock.advance(0);
    t.strictSame(bench.silent, wanted);
  });
}

for (const [isRefused, asked] of [
  [false, 0],
  [true, 8],
] as const) {
  t.test(
    `after a local stall, no member is suspected for ${isRefused ? "a refusal that only this node gets" : "silence"}`,
    async (t) => {
      await using bench = new Bench({ others: few, answers: () => true });
      bench.script = { others: few, answers: allButTarget, helper: () => false, isRefused };
      bench.frozenMs = 10_000;
      await bench.clock.advance(4_000);
      t.strictSame([bench.asked.length, bench.silent], [asked, []]);
      await bench.clock.advance(1_000);
      t.equal(bench.silent[0], target, "until four rounds have passed");
    },
  );
}

t.test("a member is not marked gone if only the helpers are refused", async (t) => {
  await using bench = new Bench({ others: few, answers: () => true });
  bench.script = { others: few, answers: allButTarget, helper: () => "refused" };
  await bench.clock.advance(2_000);
  t.strictSame([bench.silent, bench.gone], [[target], []]);
});

t.test(
  "a broken stream triggers at most one ping per interval, and none after a stop",
  async (t) => {
    await using bench = new Bench({ others: few, answers: () => true });
    for (const afterMs of [100, 999, 1]) {
      await bench.clock.advance(afterMs);
      bench.detector.onStreamBroken(target);
    }
    await bench[Symbol.asyncDispose]();
    await bench.clock.advance(2_000);
    bench.detector.onStreamBroken(target);
    t.strictSame(bench.targetPingedMs, [0, 100, 1_000, 1_100]);
  },
);
