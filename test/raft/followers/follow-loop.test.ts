import t, { type Test } from "tap";
import { Cell, nodeId, raceAbort } from "../../../src/lib/index.ts";
import {
  decodeFollow,
  encodeFeed,
  type FeedFrame,
} from "../../../src/raft/followers/feed-codec.ts";
import { FollowLoop, type FollowLoopOptions } from "../../../src/raft/followers/follow-loop.ts";
import { Raft } from "../../../src/raft/index.ts";
import { encodeLeaderRpc } from "../../../src/raft/proposal.ts";
import type { PeerStream } from "../../../src/transport/index.ts";
import { memoryStreamPair } from "../../../src/transport/memory-stream.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import {
  a,
  b,
  c,
  configurationEntry,
  d,
  entry,
  makeConfiguration,
  noAbort,
  recordingLogger,
  storageWith,
  trackOutcome,
} from "../builders.ts";

const self = nodeId("self");
const timing = { tickMs: 100, heartbeatTicks: 2, electionTicks: 10 };
const heartbeat = {
  kind: "entries",
  term: 1,
  leader: { node: c, ageMs: 0 },
  heartbeatMs: 60_000,
  previous: { index: 1, term: 1 },
  entries: [],
  commitIndex: 1,
} as const;
const offer = {
  kind: "snapshot",
  term: 2,
  meta: { index: 9, term: 2, configuration: makeConfiguration("abc") },
  bytes: 1,
} as const;
const hang = ({ signal }: { readonly signal: AbortSignal }) =>
  raceAbort(new Promise<never>(() => undefined), signal);

/**
 * Starts a follower that is subscribed to `a` and would try `b` next. The test plays the sources.
 */
async function startFollower(t: Test, options: Partial<FollowLoopOptions> = {}) {
  const [clock, stop, random] = [new VirtualClock(), new AbortController(), { next: () => 0.25 }];
  t.teardown(() => stop.abort());
  const raft = new Raft({
    self,
    storage: storageWith([configurationEntry(1, "abc")]),
    random,
    timing,
    appliedIndex: 0,
  });
  const { logger, logged } = recordingLogger();
  const world = { shouldFollow: true, voters: [a, b], changes: 0, openStreams: 0 };
  const subscriptions: string[] = [];
  const streams: PeerStream[] = [];
  const serve = async (source: string, stream: PeerStream) => {
    streams.push(stream);
    world.openStreams += 1;
    for await (const frame of stream.frames()) {
      const { index, term } = decodeFollow(frame);
      subscriptions.push(`${source} ${index}@${term}`);
    }
  };
  const broken: unknown[] = [];
  const loop = new FollowLoop({
    ...{ raft, timing, clock, random, logger },
    shouldFollow: () => world.shouldFollow,
    candidates: () => ({ voters: world.voters, leader: raft.leader, others: [] }),
    knownHead: undefined,
    open: async (to) => {
      const pair = memoryStreamPair(self, to, () => Promise.resolve());
      serve(to, pair.acceptor).catch(() => {
        world.openStreams -= 1;
      });
      return pair.opener;
    },
    request: async () => encodeLeaderRpc({ kind: "chunk", data: Uint8Array.of(1) }),
    catchUp: () => undefined,
    onChange: () => {
      world.changes += 1;
    },
    onFatal: (error) => broken.push(error),
    snapshotAttemptMs: 1_000,
    signal: stop.signal,
    ...options,
  });
  await clock.advance(0);
  return {
    ...{ loop, raft, clock, stop, world, subscriptions, streams, logged, broken },
    reasons: () => logged("dropped replication source").map(({ why }) => why),
    feed: async (frame: FeedFrame) => {
      await streams.at(-1)?.send(encodeFeed(frame), noAbort);
      await clock.advance(frame.kind === "snapshot" ? 1 : 0);
    },
    /** Ticks until the current source is dropped. Returns undefined if it is kept. */
    ticksUntilDropped: async (atMost = 100) => {
      const before = streams.length;
      for (let ticks = 1; ticks <= atMost; ticks += 1) {
        loop.tick();
        await clock.advance(0);
        if (!loop.isFollowing || streams.length > before) return ticks;
      }
      return undefined;
    },
  };
}

t.test("a source is reported from its first frame on, and its entries are accepted", async (t) => {
  const { loop, raft, feed, subscriptions, logged, world } = await startFollower(t);
  t.strictSame([subscriptions, loop.isFollowing, loop.source], [["a 1@1"], true, undefined]);
  const leader = { node: c, ageMs: 250 };
  await feed({ ...heartbeat, leader });
  await feed({ ...heartbeat, leader, entries: [entry(2)], commitIndex: 2 });
  t.strictSame([loop.source, raft.commitIndex, raft.leaderHint], [a, 2, { node: c, ageTicks: 3 }]);
  t.strictSame(logged("following"), [{ feeder: a, index: 1 }]);
  t.equal(world.changes, 3, "one change per frame, and one for the new source");
});

t.test("following stops and starts on demand without logging a failure", async (t) => {
  const { loop, world, clock, reasons, subscriptions } = await startFollower(t);
  for (const shouldFollow of [true, false, true]) {
    world.shouldFollow = shouldFollow;
    loop.tick();
    await clock.advance(0);
    t.strictSame([loop.isFollowing, world.openStreams], [shouldFollow, Number(shouldFollow)]);
  }
  t.strictSame([reasons(), subscriptions, world.changes], [[], ["a 1@1", "a 1@1"], 1]);
});

t.test("stopping ends the stream and the loop without logging a failure", async (t) => {
  const { loop, world, stop, reasons } = await startFollower(t);
  stop.abort();
  t.strictSame([await trackOutcome(loop.done)(), world.openStreams, reasons()], [undefined, 0, []]);
});

const unreadable = () => {
  throw new Error("unreadable state");
};
const failures: readonly (readonly [
  string,
  FeedFrame | undefined,
  RegExp,
  Partial<FollowLoopOptions>?,
])[] = [
  ["closes the stream", undefined, /closed the stream/],
  ["is behind", { kind: "behind" }, /behind this node/],
  ["reports a diverged history", { kind: "diverged" }, /has diverged/],
  ["sends a diverged history", { ...heartbeat, previous: { index: 1, term: 0 } }, /has diverged/],
  [
    "leaves a gap",
    { ...heartbeat, previous: { index: 2, term: 1 }, commitIndex: 2 },
    /skipped entries/,
  ],
  ["sends an implausible term", { ...heartbeat, term: 2 ** 40 }, /implausible term/],
  ["offers a snapshot with an implausible term", { ...offer, term: 2 ** 40 }, /implausible term/],
  ["offers an oversized snapshot", { ...offer, bytes: 2 ** 40 }, /is too large/],
  ["sends an unreadable snapshot", offer, /unreadable state/, { checkSnapshot: unreadable }],
];
for (const [name, frame, why, options] of failures) {
  t.test(`a source that ${name} is replaced after a short delay`, async (t) => {
    const { feed, streams, clock, reasons, subscriptions, world, broken, logged } =
      await startFollower(t, options);
    await (frame === undefined ? streams[0]?.close() : feed(frame));
    await clock.advance(13);
    t.match(reasons().join(), why);
    t.equal(logged("has diverged").length, Number(name.endsWith("history")));
    t.equal(world.openStreams, 0);
    await clock.advance(2);
    t.strictSame([subscriptions, broken], [["a 1@1", "b 1@1"], []]);
  });
}

t.test("a redirect is followed immediately, and the full source goes into backoff", async (t) => {
  const { feed, subscriptions, reasons } = await startFollower(t);
  await feed({ kind: "redirect", nodes: [d] });
  await feed({ kind: "redirect", nodes: [] });
  t.strictSame([subscriptions, reasons()], [["a 1@1", "d 1@1", "b 1@1"], []]);
});

t.test("after a snapshot, the follower resubscribes to the same source", async (t) => {
  const { feed, subscriptions, world } = await startFollower(t);
  world.voters = [b];
  await feed(offer);
  t.strictSame(subscriptions, ["a 1@1", "a 9@2"]);
  world.shouldFollow = false;
  await feed(offer);
  t.equal(subscriptions.length, 2, "unless it should no longer follow");
});

t.test("a source does not time out while its snapshot is fetched", async (t) => {
  const { feed, ticksUntilDropped } = await startFollower(t, {
    request: (_to, _body, options) => hang(options),
  });
  await feed(offer);
  t.equal(await ticksUntilDropped(), undefined);
});

t.test("an invariant violation while accepting data is reported as fatal", async (t) => {
  for (const frame of [heartbeat, offer]) {
    const { feed, raft, broken, reasons } = await startFollower(t);
    Object.assign(raft, { acceptCommitted: unreadable, acceptSnapshot: unreadable });
    await feed(frame);
    t.strictSame([broken.length, reasons()], [1, ["unreadable state"]]);
  }
});

t.test("a source has two election timeouts to respond", async (t) => {
  const { ticksUntilDropped, reasons } = await startFollower(t, {
    open: (_, options) => hang(options),
  });
  t.strictSame([await ticksUntilDropped(), reasons()], [21, ["it stopped responding"]]);
});

t.test("a source times out shortly after three missed heartbeats", async (t) => {
  const { feed, ticksUntilDropped, reasons } = await startFollower(t);
  await ticksUntilDropped(5);
  await feed({ ...heartbeat, heartbeatMs: 250 });
  t.strictSame([await ticksUntilDropped(), reasons()], [11, ["it stopped responding"]]);
});

t.test("a source that knows no leader is dropped after two election timeouts", async (t) => {
  const { feed, raft, ticksUntilDropped, reasons } = await startFollower(t);
  await feed(heartbeat);
  t.equal(await ticksUntilDropped(), undefined);
  raft.reportDisconnect(c);
  t.strictSame([await ticksUntilDropped(), reasons()], [21, ["it knows no leader"]]);
});

t.test("the only source is retried with a backoff that resets on success", async (t) => {
  const { feed, world, clock, loop } = await startFollower(t);
  world.voters = [a];
  const pausesFor = async (ms: number, frame: FeedFrame = { kind: "behind" }) => {
    await feed(frame);
    await clock.advance(ms - 1);
    t.equal(loop.isFollowing, false);
    await clock.advance(1);
    t.equal(loop.isFollowing, true);
  };
  for (const ms of [150, 300, 600]) await pausesFor(ms);
  await pausesFor(375, { ...heartbeat, term: 2 ** 40 });
  await feed({ ...heartbeat, leader: undefined });
  await pausesFor(150);
});

/** Plays other nodes whose logs end at `index`, and records which of them are asked. */
function reportPosition(index: number, asked: string[] = []): FollowLoopOptions["request"] {
  return async (to) => {
    asked.push(to);
    return encodeLeaderRpc({ kind: "position", index, term: 1 });
  };
}

for (const [name, head, commitIndex, expected] of [
  ["is dropped after lagging behind another for two seconds", 2, 1, 22],
  ["is kept while it has more to send", 5, 2, undefined],
  ["is kept while no node is ahead", 1, 1, undefined],
] as const) {
  t.test(`a source ${name}`, async (t) => {
    const { feed, ticksUntilDropped } = await startFollower(t, {
      knownHead: new Cell(head),
      request: reportPosition(head),
    });
    await feed({ ...heartbeat, commitIndex });
    t.equal(await ticksUntilDropped(), expected);
  });
}

t.test("a source is kept while the others lag too, and those are asked ever less", async (t) => {
  const asked: string[] = [];
  const { feed, loop, clock, subscriptions } = await startFollower(t, {
    knownHead: new Cell(2),
    request: reportPosition(1, asked),
  });
  await feed(heartbeat);
  for (let ticks = 0; ticks < 300; ticks += 1) {
    loop.tick();
    await clock.advance(timing.tickMs);
  }
  t.strictSame(subscriptions, ["a 1@1"]);
  t.equal(asked.length, 4, "after 2, 6, 14 and 22 of the 30 seconds");
});

t.test("the leader replaces a lagging source only after the other voters were asked", async (t) => {
  const asked: string[] = [];
  const { feed, world, ticksUntilDropped, clock, subscriptions } = await startFollower(t, {
    knownHead: new Cell(2),
    request: (to, ...rest) => reportPosition(to === c ? 2 : 1, asked)(to, ...rest),
  });
  world.voters = [a, b, c];
  await feed(heartbeat);
  await ticksUntilDropped();
  await clock.advance(100);
  t.strictSame(asked, ["b", "c"]);
  t.strictSame(subscriptions, ["a 1@1", "c 1@1"]);
});

t.test("a lagging source is kept if the next candidate does not respond", async (t) => {
  const { feed, ticksUntilDropped, clock, subscriptions } = await startFollower(t, {
    knownHead: new Cell(2),
    request: (_to, _body, options) => hang(options),
  });
  await feed(heartbeat);
  await ticksUntilDropped(30);
  await clock.advance(10_000);
  t.strictSame(subscriptions, ["a 1@1"]);
});

t.test("a slow follower keeps its source, whose entries it had not read yet", async (t) => {
  const response = Promise.withResolvers<Uint8Array>();
  const { feed, ticksUntilDropped, clock, reasons } = await startFollower(t, {
    knownHead: new Cell(2),
    request: () => response.promise,
  });
  await feed(heartbeat);
  await ticksUntilDropped(30);
  await feed({ ...heartbeat, entries: [entry(2)], commitIndex: 2 });
  response.resolve(encodeLeaderRpc({ kind: "position", index: 2, term: 1 }));
  await clock.advance(100);
  t.strictSame(reasons(), []);
});

t.test("the lag timer restarts once the previously known head is reached", async (t) => {
  const knownHead = new Cell(2);
  const { feed, ticksUntilDropped, reasons } = await startFollower(t, {
    knownHead,
    request: reportPosition(3),
  });
  await ticksUntilDropped(10);
  knownHead.set(3);
  await feed({ ...heartbeat, entries: [entry(2)], commitIndex: 2 });
  t.strictSame([await ticksUntilDropped(), reasons()], [22, ["it lags behind the cluster"]]);
});

t.test("sources that fall silent in a row get more time, until a minute is calm", async (t) => {
  const { feed, ticksUntilDropped, clock } = await startFollower(t);
  const countTicksOfSilence = async () => {
    await feed({ ...heartbeat, heartbeatMs: 250 });
    const ticks = await ticksUntilDropped();
    await clock.advance(10_000);
    return ticks;
  };
  for (const expected of [11, 21, 41, 41]) t.equal(await countTicksOfSilence(), expected);
  await feed(heartbeat);
  await ticksUntilDropped(601);
  t.equal(await countTicksOfSilence(), 11);
});

t.test("a subscription needs no tick while its heartbeats arrive", async (t) => {
  const { feed, loop, ticksUntilDropped } = await startFollower(t);
  t.equal(loop.ticksUntilDue, timing.heartbeatTicks, "before the first frame");
  await feed({ ...heartbeat, heartbeatMs: 1_000 });
  t.equal(loop.ticksUntilDue, 25, "after a frame");
  await ticksUntilDropped(25);
  t.equal(loop.ticksUntilDue, timing.heartbeatTicks, "once frames are overdue");
});

t.test(
  "a follower of a non-voter tries a voter with backoff, at least every ten minutes",
  async (t) => {
    const { feed, world, ticksUntilDropped, reasons } = await startFollower(t, {
      timing: { ...timing, tickMs: 10_000, heartbeatTicks: 100 },
    });
    for (const [voter, ticks] of [
      [b, 15],
      [a, 30],
      [b, 45],
      [a, 45],
    ] as const) {
      world.voters = [voter];
      await feed(heartbeat);
      t.equal(await ticksUntilDropped(), ticks);
    }
    t.strictSame(reasons(), []);
  },
);

t.test("a relay is kept while every voter is the leader or full", async (t) => {
  const { feed, world, ticksUntilDropped } = await startFollower(t);
  await feed({ kind: "redirect", nodes: [d] });
  await feed(heartbeat);
  world.voters = [a, c];
  t.equal(await ticksUntilDropped(), undefined);
  world.voters = [a, b, c];
  t.equal(await ticksUntilDropped(), 1);
});
