import t, { type Test } from "tap";
import { Cell, type NodeId, nodeId } from "../../../src/lib/index.ts";
import type { RaftRunnerOptions } from "../../../src/raft/index.ts";
import type { PeerStream } from "../../../src/transport/index.ts";
import {
  findLeader,
  MemoryRaftNetwork,
  soon,
  startCluster,
  startNode,
  type TestNode,
  toBytes,
  whenStatus,
} from "../runners.ts";

/** Starts voters and log followers that all know each other. */
async function startWorld(
  t: Test,
  {
    voters,
    followers,
    options = {},
  }: {
    readonly voters: readonly string[];
    readonly followers: readonly string[];
    readonly options?: Partial<RaftRunnerOptions>;
  },
) {
  const network = new MemoryRaftNetwork();
  const all = [...voters, ...followers].map(nodeId);
  const overrides = { ...options, extraSources: () => all };
  const members = await startCluster(network, voters, overrides);
  const others: TestNode[] = [];
  for (const name of followers) others.push(await startNode(network, name, overrides));
  t.teardown(() =>
    Promise.all([...members, ...others].map(({ runner }) => runner[Symbol.asyncDispose]())),
  );
  return { network, members, others, all: [...members, ...others], overrides };
}

async function proposeMany(node: TestNode, texts: readonly string[]): Promise<void> {
  await Promise.all(texts.map((text) => node.runner.propose(toBytes(text), soon())));
}

function numbered(prefix: string, count: number): readonly string[] {
  return Array.from({ length: count }, (_, number) => `${prefix}${number}`);
}

/** Waits until every follower has moved from its initial source to a non-leader voter. */
async function whenFollowingVoters(
  followers: readonly TestNode[],
  leader: TestNode,
): Promise<void> {
  for (const node of followers) {
    await whenStatus(
      node,
      ({ feeder: source, voters }) =>
        source !== undefined && source !== leader.id && voters.includes(source),
    );
  }
}

/** Waits until all nodes have applied the highest commit index. */
async function whenEqual(nodes: readonly TestNode[]): Promise<void> {
  const index = Math.max(...nodes.map(({ runner }) => runner.status.get().commitIndex));
  for (const node of nodes) await whenStatus(node, ({ appliedIndex }) => appliedIndex >= index);
}

function first(nodes: readonly TestNode[]): TestNode {
  const [node] = nodes;
  if (node === undefined) throw new Error("the list is empty");
  return node;
}

t.test("followers get every entry once and in order, and are in no configuration", async (t) => {
  const { members, others, all } = await startWorld(t, {
    voters: ["a", "b", "c"],
    followers: ["f", "g"],
  });
  const leader = findLeader(members);
  await proposeMany(leader, numbered("e", 200));
  await whenEqual(all);
  const { texts } = first(members).stateMachine;
  t.equal(new Set(texts).size, 200);
  for (const { stateMachine, runner } of others) {
    t.strictSame(stateMachine.texts, texts);
    const { voters, learners } = runner.status.get();
    t.strictSame([voters, learners], [["a", "b", "c"], []]);
  }
  await whenFollowingVoters(others, leader);
});

t.test("a follower proposes and reads through the hinted leader", async (t) => {
  const { members, others } = await startWorld(t, { voters: ["a", "b", "c"], followers: ["f"] });
  const follower = first(others);
  const index = await follower.runner.propose(toBytes("from f"), soon());
  t.strictSame(follower.stateMachine.texts, ["from f"], "applied when the proposal resolves");
  await first(members).runner.propose(toBytes("from a"), soon());
  t.ok((await follower.runner.barrier(soon())) > index);
  t.strictSame(
    follower.stateMachine.texts,
    ["from f", "from a"],
    "a barrier covers earlier writes",
  );
});

t.test("a dead source is replaced without losing or repeating entries", async (t) => {
  const { network, members, others, all } = await startWorld(t, {
    voters: ["a", "b", "c"],
    followers: ["f", "g", "h"],
  });
  const leader = findLeader(members);
  await proposeMany(leader, numbered("before", 20));
  await whenEqual(all);
  await whenFollowingVoters(others, leader);
  const { feeder: source } = first(others).runner.status.get();
  if (source === undefined) throw new Error("the follower has no source");
  const writing = proposeMany(leader, numbered("during", 20));
  network.down.add(source);
  await writing;
  await proposeMany(leader, numbered("after", 20));
  const rest = all.filter(({ id }) => id !== source);
  await whenEqual(rest);
  t.equal(leader.stateMachine.texts.length, 60);
  for (const { stateMachine } of rest) t.strictSame(stateMachine.texts, leader.stateMachine.texts);
  for (const { runner } of others) t.not(runner.status.get().feeder, source);
  network.down.delete(source);
  await whenEqual(all);
  for (const { stateMachine } of all) t.strictSame(stateMachine.texts, leader.stateMachine.texts);
});

t.test("a follower behind the compacted log gets a snapshot and continues from it", async (t) => {
  const options = { snapshots: { everyEntries: 20, everyBytes: 1e9, retainedEntries: 2 } };
  const { network, members, overrides } = await startWorld(t, {
    voters: ["a"],
    followers: [],
    options,
  });
  const voter = first(members);
  for (const text of numbered("e", 50)) await voter.runner.propose(toBytes(text), soon());
  t.ok(voter.storage.firstIndex() > 10, "the log was compacted");
  const late = await startNode(network, "f", { ...overrides, extraSources: () => [voter.id] });
  t.teardown(() => late.runner[Symbol.asyncDispose]());
  await whenEqual([voter, late]);
  t.equal(late.stateMachine.restores, 1);
  await voter.runner.propose(toBytes("live"), soon());
  await whenEqual([voter, late]);
  t.strictSame(late.stateMachine.texts, voter.stateMachine.texts);
  t.equal(late.stateMachine.restores, 1, "the rest came as entries");
});

t.test("a full source redirects, so that followers relay to followers", async (t) => {
  const names = numbered("f", 9);
  const { members, others, all } = await startWorld(t, {
    voters: ["a"],
    followers: names,
    options: { feedLimits: { member: 2, relay: 2 } },
  });
  for (const node of others) await whenStatus(node, ({ feeder: source }) => source !== undefined);
  const subscriberCounts = new Map<string, number>();
  for (const { runner } of others) {
    const source = runner.status.get().feeder ?? "none";
    subscriberCounts.set(source, (subscriberCounts.get(source) ?? 0) + 1);
  }
  for (const [source, count] of subscriberCounts) t.ok(count <= 2, `${source} serves ${count}`);
  t.ok(subscriberCounts.size >= 5, "nine followers need five sources");
  await proposeMany(first(others), numbered("e", 30));
  await whenEqual(all);
  for (const { stateMachine } of others)
    t.strictSame(stateMachine.texts, first(members).stateMachine.texts);
});

t.test("a follower that knew only a relay moves to a voter with capacity", async (t) => {
  const { network, members, others, overrides } = await startWorld(t, {
    voters: ["a", "b", "c"],
    followers: ["f"],
  });
  const relay = first(others);
  await whenStatus(relay, ({ feeder: source }) => source !== undefined);
  const late = await startNode(network, "g", { ...overrides, extraSources: () => [relay.id] });
  t.teardown(() => late.runner[Symbol.asyncDispose]());
  await whenStatus(late, ({ feeder: source }) => source === relay.id);
  await whenFollowingVoters([late], findLeader(members));
  t.not(late.runner.status.get().feeder, relay.id);
});

t.test("a dead relay is replaced, and its subscribers lose nothing", async (t) => {
  const { network, members, others, all } = await startWorld(t, {
    voters: ["a"],
    followers: numbered("f", 6),
    options: { feedLimits: { member: 2, relay: 2 } },
  });
  for (const node of others) await whenStatus(node, ({ feeder: source }) => source !== undefined);
  const relay = others.find(({ id }) =>
    others.some(({ runner }) => runner.status.get().feeder === id),
  );
  if (relay === undefined) throw new Error("there is no relay");
  const voter = first(members);
  await proposeMany(voter, numbered("e", 10));
  network.down.add(relay.id);
  await proposeMany(voter, numbered("g", 10));
  const rest = all.filter((node) => node !== relay);
  await whenEqual(rest);
  for (const { stateMachine } of rest) t.strictSame(stateMachine.texts, voter.stateMachine.texts);
});

t.test("a follower becomes learner, voter, and follower again", async (t) => {
  const { members, others, all } = await startWorld(t, {
    voters: ["a", "b", "c"],
    followers: ["f"],
  });
  const leader = findLeader(members);
  const follower = first(others);
  await whenStatus(follower, ({ feeder: source }) => source !== undefined);
  const voters = members.map(({ id }) => id);
  await leader.runner.changeConfiguration({ voters, learners: [follower.id] }, soon());
  await whenStatus(follower, (status) => status.learners.includes(follower.id));
  await whenStatus(follower, ({ feeder: source }) => source === undefined);
  await leader.runner.propose(toBytes("to a learner"), soon());
  const dropped = voters.find((id) => id !== leader.id);
  const next = [...voters.filter((id) => id !== dropped), follower.id];
  await leader.runner.changeConfiguration({ voters: next, learners: [] }, soon());
  await whenStatus(follower, (status) => status.isSettled && status.voters.includes(follower.id));
  const former = members.find(({ id }) => id === dropped);
  if (former === undefined) throw new Error("no voter was dropped");
  await whenStatus(former, ({ feeder: source }) => source !== undefined);
  await former.runner.propose(toBytes("by a former voter"), soon());
  await leader.runner.changeConfiguration({ voters, learners: [] }, soon());
  await whenStatus(follower, ({ feeder: source }) => source !== undefined);
  await follower.runner.propose(toBytes("by a former voter"), soon());
  await whenEqual(all);
  for (const { stateMachine } of all) t.strictSame(stateMachine.texts, leader.stateMachine.texts);
  t.equal(leader.stateMachine.texts.length, 3);
});

t.test(
  "a voter that was removed while partitioned detects it and becomes a follower",
  async (t) => {
    const { network, members, others, all } = await startWorld(t, {
      voters: ["a", "b", "c"],
      followers: ["f"],
    });
    const leader = findLeader(members);
    const gone = first(members.filter((node) => node !== leader));
    network.down.add(gone.id);
    const kept = members.filter((node) => node !== gone).map(({ id }) => id);
    const { id } = first(others);
    await leader.runner.changeConfiguration({ voters: kept, learners: [id] }, soon());
    await leader.runner.changeConfiguration({ voters: [...kept, id], learners: [] }, soon());
    await leader.runner.propose(toBytes("meanwhile"), soon());
    await whenStatus(gone, ({ hasQuorum }) => !hasQuorum);
    t.ok(gone.runner.status.get().voters.includes(gone.id), "it still considers itself a voter");
    const { term } = leader.runner.status.get();
    network.down.delete(gone.id);
    await whenStatus(
      gone,
      ({ voters, feeder: source }) => !voters.includes(gone.id) && source !== undefined,
    );
    await whenEqual(all);
    t.strictSame(gone.stateMachine.texts, ["meanwhile"]);
    t.equal(leader.runner.status.get().term, term, "no election was triggered");
  },
);

t.test("without a leader the hint is forgotten and proposals fail with no_quorum", async (t) => {
  const { network, members, others } = await startWorld(t, {
    voters: ["a", "b", "c"],
    // Two, because they could keep a stale leader hint alive between them.
    followers: ["f", "g"],
  });
  for (const node of others) await whenStatus(node, ({ hasQuorum }) => hasQuorum);
  const [kept, ...lost] = members;
  if (kept === undefined) throw new Error("there are no voters");
  for (const { id } of lost) network.down.add(id);
  const [f, g] = others;
  if (f === undefined || g === undefined) throw new Error("the test needs two followers");
  await t.rejects(f.runner.propose(toBytes("lost?"), soon()), { code: "no_quorum" });
  for (const node of [f, g]) await whenStatus(node, ({ hasQuorum }) => !hasQuorum);
  await t.rejects(g.runner.barrier(soon()), { code: "no_quorum" });
  for (const { id } of lost) network.down.delete(id);
  for (const node of [f, g]) await whenStatus(node, ({ hasQuorum }) => hasQuorum);
  await g.runner.propose(toBytes("works again"), soon());
  t.strictSame(g.stateMachine.texts.at(-1), "works again");
});

/** Once `isFrozen`, repeats the last frame of a stream in place of each new one. */
function freezable(stream: PeerStream, isFrozen: () => boolean): PeerStream {
  return {
    send: (frame, options) => stream.send(frame, options),
    close: (options) => stream.close(options),
    abort: (reason) => stream.abort(reason),
    async *frames() {
      let last: Uint8Array | undefined;
      for await (const frame of stream.frames()) {
        if (last === undefined || !isFrozen()) last = frame;
        yield last;
      }
    },
  };
}

t.test("a source that lags behind a voter is dropped", async (t) => {
  const { network, members, overrides } = await startWorld(t, {
    voters: ["a", "b", "c"],
    followers: [],
  });
  const leader = await findLeader(members);
  const knownHead = new Cell(0);
  const transport = network.transport(nodeId("f"));
  let lagging: NodeId | undefined;
  const follower = await startNode(network, "f", {
    ...overrides,
    knownHead,
    transport: {
      ...transport,
      openStream: async (to, options) =>
        freezable(await transport.openStream(to, options), () => to === lagging),
    },
  });
  t.teardown(() => follower.runner[Symbol.asyncDispose]());
  await whenFollowingVoters([follower], leader);
  lagging = follower.runner.status.get().feeder;
  await proposeMany(leader, numbered("more", 5));
  knownHead.set(leader.runner.status.get().commitIndex);
  await whenEqual([leader, follower]);
  t.not(follower.runner.status.get().feeder, lagging);
  t.strictSame(follower.stateMachine.texts, leader.stateMachine.texts);
});

t.test("a restarted follower resumes from its stored log", async (t) => {
  const { network, members, others, overrides } = await startWorld(t, {
    voters: ["a"],
    followers: ["f"],
  });
  const voter = first(members);
  await proposeMany(voter, numbered("e", 10));
  await whenEqual([voter, first(others)]);
  await first(others).runner[Symbol.asyncDispose]();
  await proposeMany(voter, numbered("g", 10));
  const again = await startNode(network, "f", { ...overrides, memory: first(others).storage });
  t.teardown(() => again.runner[Symbol.asyncDispose]());
  await whenEqual([voter, again]);
  t.strictSame(again.stateMachine.texts, voter.stateMachine.texts);
});
