import t from "tap";
import { type NodeId, nodeId, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { encodeConfiguration, simpleConfiguration } from "../../../src/raft/configuration.ts";
import {
  decodeFeed,
  encodeFollow,
  type FeedFrame,
} from "../../../src/raft/followers/feed-codec.ts";
import { FeedServer, type FeedServerOptions } from "../../../src/raft/followers/feed-server.ts";
import { type Entry, MemoryLogStorage, Raft } from "../../../src/raft/index.ts";
import type { PeerStream } from "../../../src/transport/index.ts";
import { memoryStreamPair } from "../../../src/transport/memory-stream.ts";
import { matchWhole } from "../../match-whole.ts";
import { a, b, makeConfiguration, trackOutcome } from "../builders.ts";

const self = nodeId("self");
const timing = { tickMs: 10, heartbeatTicks: 1, electionTicks: 20 };
const heartbeatTicks = timing.electionTicks / 4;
const entryBytes = 200_000;

/** A single voter whose log can grow. */
class Voter {
  readonly raft: Raft;
  readonly #storage = new MemoryLogStorage();

  constructor() {
    const data = encodeConfiguration(simpleConfiguration({ voters: [self], learners: [] }));
    const first: Entry = { index: 1, term: 1, kind: "configuration", data };
    const hardState = { term: 1, vote: self, commitIndex: 1 };
    this.#storage.saveNow({ hardState, entries: [first] });
    const storage = this.#storage;
    this.raft = new Raft({ self, storage, random: seededRandom(1), timing, appliedIndex: 0 });
    this.raft.tick();
    this.#settle();
  }

  /** Commits `count` entries of {@link entryBytes} each. */
  commit(count: number): void {
    const data = Array.from({ length: count }, () => new Uint8Array(entryBytes));
    if (this.raft.propose(data).kind !== "appended") throw new Error("the proposal was dropped");
    this.#settle();
  }

  #settle(): void {
    for (let ready = this.raft.takeReady(); ready !== undefined; ready = this.raft.takeReady()) {
      if (ready.persist === undefined) continue;
      const { hardState, entries } = ready.persist;
      this.#storage.saveNow(hardState === undefined ? { entries } : { hardState, entries });
      this.raft.markPersisted();
    }
  }
}

function startServer(overrides: Partial<FeedServerOptions> = {}) {
  const voter = new Voter();
  const stop = new AbortController();
  const server = new FeedServer({
    self,
    raft: voter.raft,
    source: () => undefined,
    snapshot: async () => undefined,
    timing,
    limits: { member: 2, relay: 1 },
    random: seededRandom(1),
    logger: silentLogger,
    signal: stop.signal,
    ...overrides,
  });
  /** Opens a peer's stream and counts what the server sends on it. */
  const connect = (name: string) => {
    const node: NodeId = nodeId(name);
    const pair = memoryStreamPair(node, self, () => Promise.resolve());
    const sent = { frames: 0, bytes: 0 };
    const countingStream: PeerStream = {
      send: async (frame, options) => {
        sent.frames += 1;
        sent.bytes += frame.byteLength;
        await pair.acceptor.send(frame, options);
      },
      frames: () => pair.acceptor.frames(),
      close: () => pair.acceptor.close(),
      abort: (reason) => pair.acceptor.abort(reason),
    };
    const served = server.serve(node, countingStream).catch((error: Error) => {
      pair.acceptor.abort(error);
      return error;
    });
    const frames = pair.opener.frames()[Symbol.asyncIterator]();
    const next = async (): Promise<FeedFrame> => {
      const result = await frames.next();
      if (result.done === true) throw new Error("the feed ended");
      return decodeFeed(result.value);
    };
    const follow = (index: number, term: number) =>
      pair.opener.send(encodeFollow({ index, term }), { signal: stop.signal });
    return { stream: pair.opener, next, follow, served, sent };
  };
  return { voter, server, connect, stop };
}

const turn = () => new Promise((resolve) => setImmediate(resolve));

t.test(
  "a subscriber receives its missing entries, then new commits, then heartbeats",
  async (t) => {
    const { voter, server, connect } = startServer();
    const { follow, next } = connect("f");
    await follow(0, 0);
    t.match(await next(), { kind: "entries", previous: { index: 0 }, leader: { node: self } });
    voter.commit(1);
    server.wake();
    const frame = await next();
    matchWhole(t, frame, { previous: { index: 2 }, entries: [{ index: 3 }], commitIndex: 3 });
    for (let tick = 0; tick < heartbeatTicks; tick += 1) server.tick();
    t.match(await next(), { previous: { index: 3 }, entries: { length: 0 }, commitIndex: 3 });
  },
);

t.test("a stalled subscriber costs one frame and is eventually disconnected", async (t) => {
  const { voter, server, connect } = startServer();
  const slow = connect("slow");
  const quick = connect("quick");
  await slow.follow(0, 0);
  await quick.follow(0, 0);
  let index = 0;
  const read = async (to: number) => {
    while (index < to) {
      const frame = await quick.next();
      if (frame.kind === "entries") index = frame.entries.at(-1)?.index ?? index;
    }
  };
  for (let round = 0; round < 10; round += 1) {
    voter.commit(4);
    server.wake();
    await read(voter.raft.commitIndex);
  }
  t.equal(index, voter.raft.commitIndex, "other subscribers are not delayed");
  t.ok(slow.sent.bytes < 3 * 4 * entryBytes, `${slow.sent.bytes} bytes wait for the slow one`);
  t.ok(quick.sent.bytes > 40 * entryBytes);
  t.equal(server.subscribers.length, 2);
  for (let tick = 0; tick <= 5 * timing.electionTicks; tick += 1) {
    server.tick();
    await turn();
  }
  t.strictSame(server.subscribers, ["quick"]);
  await t.rejects(
    (async () => {
      for (;;) await slow.next();
    })(),
  );
});

t.test("a rejected subscriber receives the reason in the last frame", async (t) => {
  const { server, connect } = startServer({ source: () => nodeId("above") });
  const cases = [
    { name: "ahead", at: [9, 1], response: { kind: "behind" } },
    { name: "other", at: [1, 7], response: { kind: "diverged" } },
    { name: "above", at: [0, 0], response: { kind: "behind" } },
  ] as const;
  for (const { name, at, response } of cases) {
    const { follow, next, stream, served } = connect(name);
    await follow(at[0], at[1]);
    t.strictSame(await next(), response, name);
    await stream.close();
    await served;
  }
  for (const name of ["f", "g"]) {
    const { follow, next } = connect(name);
    await follow(0, 0);
    await next();
  }
  const late = connect("h");
  await late.follow(0, 0);
  const response = await late.next();
  t.strictSame(response.kind === "redirect" && [...response.nodes].sort(), ["f", "g"]);
  t.strictSame(server.subscribers, ["f", "g"]);
});

t.test("a stream with a missing or malformed subscription is closed", async (t) => {
  const { server, connect, stop } = startServer();
  const silent = connect("silent");
  for (let tick = 0; tick <= 5 * timing.electionTicks; tick += 1) server.tick();
  t.type(await silent.served, Error);
  const broken = connect("broken");
  await broken.stream.send(Buffer.from("hello"), { signal: stop.signal });
  t.match(await broken.served, { code: "malformed_message" });
  t.strictSame(server.subscribers, []);
});

t.test("a new subscription replaces the same node's old one", async (t) => {
  const { server, connect } = startServer();
  const old = connect("f");
  await old.follow(0, 0);
  await old.next();
  const fresh = connect("f");
  await fresh.follow(2, 2);
  t.match(await fresh.next(), { kind: "entries", entries: { length: 0 } });
  await t.rejects(old.next());
  await turn();
  t.strictSame(server.subscribers, ["f"]);
});

/** Starts a server on a stub core: a log follower at index 5 that knows a leader. */
function startRelay(
  core: Partial<FeedServerOptions["raft"]> = {},
  overrides: Partial<FeedServerOptions> = {},
) {
  const raft: FeedServerOptions["raft"] = {
    term: 2,
    leaderHint: { node: a, ageTicks: 3 },
    commitIndex: 5,
    isMember: false,
    role: "follower",
    readCommitted: () => ({ kind: "entries", entries: [] }),
    ...core,
  };
  const started = startServer({ raft, ...overrides });
  const subscribe = async (name: string, index = 5) => {
    const subscriber = started.connect(name);
    await subscriber.follow(index, 1);
    return { ...subscriber, first: await subscriber.next() };
  };
  return { ...started, raft, subscribe };
}

t.test("each subscriber gets four heartbeats per election timeout", async (t) => {
  const { server, subscribe } = startRelay();
  t.equal(server.ticksUntilDue, Number.POSITIVE_INFINITY);
  server.tick();
  const { sent } = await subscribe("f");
  const seen: string[] = [];
  for (let tick = 0; tick < 6; tick += 1) {
    server.tick();
    if (tick < 4) server.wake();
    await turn();
    seen.push(`${sent.frames} sent, next in ${server.ticksUntilDue}`);
  }
  t.strictSame(seen, [
    ...[4, 3, 2, 1].map((ticks) => `1 sent, next in ${ticks}`),
    "2 sent, next in 5",
    "2 sent, next in 4",
  ]);
  const two = startRelay({ isMember: true });
  await two.subscribe("f");
  two.server.tick();
  await two.subscribe("g");
  t.equal(two.server.ticksUntilDue, 4);
});

t.test("a change of leader or term is sent without waiting for a heartbeat", async (t) => {
  const { server, raft, subscribe } = startRelay();
  const { first, next } = await subscribe("f");
  t.strictSame(first, {
    kind: "entries",
    term: 2,
    leader: { node: a, ageMs: 30 },
    heartbeatMs: 50,
    previous: { index: 5, term: 1 },
    entries: [],
    commitIndex: 5,
  });
  for (const [change, expectedFields] of [
    [{ leaderHint: { node: b, ageTicks: 3 } }, { leader: { node: b, ageMs: 30 } }],
    [{ leaderHint: undefined }, { leader: undefined }],
    [{ term: 3 }, { leader: undefined, term: 3 }],
  ]) {
    Object.assign(raft, change);
    server.wake();
    t.strictSame(await trackOutcome(next())(), { ...first, ...expectedFields });
  }
});

for (const [name, core, expected] of [
  ["a relay serves subscribers up to the relay limit", {}, "entries redirect redirect"],
  [
    "a relay without a known leader serves no subscriber",
    { leaderHint: undefined },
    "behind behind behind",
  ],
  [
    "a member uses the member limit, even without a leader",
    { isMember: true, leaderHint: undefined },
    "entries entries redirect",
  ],
  [
    "a leader that is being removed uses the member limit",
    { role: "leader" },
    "entries entries redirect",
  ],
] as const) {
  t.test(name, async (t) => {
    const { subscribe } = startRelay(core);
    const kinds: string[] = [];
    for (const subscriber of "fgh") kinds.push((await subscribe(subscriber)).first.kind);
    t.equal(kinds.join(" "), expected);
    t.strictSame((await subscribe("ahead", 6)).first, { kind: "behind" });
  });
}

t.test("a full source redirects to sixteen of its subscribers", async (t) => {
  const { subscribe } = startRelay({}, { limits: { member: 0, relay: 17 } });
  for (let count = 0; count < 17; count += 1) await subscribe(`f${count}`);
  const { first } = await subscribe("late");
  t.equal(first.kind === "redirect" && new Set(first.nodes).size, 16);
});

t.test("for compacted entries, a newer snapshot is offered and the feed ends", async (t) => {
  const at = (index: number) => ({
    meta: { index, term: 1, configuration: makeConfiguration("a") },
    data: new Uint8Array(3),
  });
  for (const [snapshot, expected] of [
    [undefined, { kind: "behind" }],
    [at(4), { kind: "behind" }],
    [at(5), { kind: "snapshot", term: 2, meta: at(5).meta, bytes: 3 }],
  ] as const) {
    const { server, subscribe } = startRelay(
      { readCommitted: () => ({ kind: "compacted" }) },
      { snapshot: async () => snapshot },
    );
    const { first, next } = await subscribe("f", 4);
    t.strictSame(
      [first, await trackOutcome(next())(), server.subscribers],
      [expected, "the feed ended", []],
    );
  }
});

t.test("a rejected subscriber has five election timeouts to close its stream", async (t) => {
  const { server, subscribe } = startRelay();
  server.tick();
  const outcome = trackOutcome((await subscribe("ahead", 6)).served);
  await turn();
  for (let tick = 0; tick < 5 * timing.electionTicks; tick += 1) server.tick();
  t.equal(await outcome(), "waiting");
  server.tick();
  t.equal(await outcome(), undefined);
});

t.test("a peer that closes its stream is dropped, even before subscribing", async (t) => {
  const { server, subscribe, connect } = startRelay();
  const subscribed = await subscribe("f");
  await subscribed.follow(0, 0);
  await turn();
  t.strictSame(server.subscribers, ["f"], "frames after the subscription are ignored");
  for (const { stream, served } of [subscribed, connect("g")]) {
    await stream.close();
    t.equal(await trackOutcome(served)(), undefined);
  }
  t.equal(server.ticksUntilDue, Number.POSITIVE_INFINITY);
});

t.test("stopping ends all feeds and rejects new ones", async (t) => {
  const { subscribe, connect, stop } = startRelay();
  const { next } = await subscribe("f");
  stop.abort();
  t.equal(await trackOutcome(next())(), "unreachable");
  t.has(await trackOutcome(connect("g").served)(), { code: "stopped" });
});
