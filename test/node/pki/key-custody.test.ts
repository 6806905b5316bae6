import t, { type Test } from "tap";
import { Cell, type NodeId, silentLogger } from "../../../src/lib/index.ts";
import { emptyClusterState } from "../../../src/model/state/index.ts";
import { ClusterKeyLoop } from "../../../src/node/pki/cluster-key-loop.ts";
import { createKeyCipher } from "../../../src/node/pki/key-cipher.ts";
import { KeyExchange } from "../../../src/node/pki/key-exchange.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import {
  type HeldKey,
  listHeldKeys,
  loadClusterKey,
  saveHeldKeys,
} from "../../../src/transport/io/pki/cluster-key.ts";
import { generateRoot } from "../../../src/transport/io/pki/credentials.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { matchWhole } from "../../match-whole.ts";
import { newIdentity } from "../../transport/real-nodes.ts";

const first = { generation: 0, ...(await generateRoot("CN=first")) };
const second = { generation: 1, ...(await generateRoot("CN=second")) };
const rotating = { active: first, next: second, previous: [], lastGeneration: 1, version: 1 };
const options = { signal: new AbortController().signal };

type Member = { readonly self: NodeId };

/** Nodes that share one state and Raft configuration. */
function createCluster(t: Test) {
  const hub = createMemoryNetwork();
  const clock = new VirtualClock();
  const state = new Cell(emptyClusterState);
  const status = new Cell({ voters: [] as NodeId[], learners: [] as NodeId[] });

  /** A node that answers requests, but fetches nothing. */
  async function addPeer(...held: readonly HeldKey[]) {
    const identity = await newIdentity(t);
    const self = identity.nodeId;
    const node = { self, clock, state, status, keys: new Cell(held) };
    const cipher = createKeyCipher(identity, "c1");
    return { ...node, exchange: new KeyExchange({ ...node, network: hub.join(self), cipher }) };
  }

  async function addNode(...held: readonly HeldKey[]) {
    const peer = await addPeer(...held);
    const directory = shortDirectory(t);
    saveHeldKeys(directory, held);
    const disk = { synced: Promise.resolve() };
    const loop = new ClusterKeyLoop({
      ...peer,
      firstRoot: () => first,
      save: (keys) => saveHeldKeys(directory, keys),
      saveState: () => disk.synced,
      logger: silentLogger,
    });
    t.teardown(() => loop[Symbol.asyncDispose]());
    const onDisk = () =>
      listHeldKeys(loadClusterKey(directory))
        .map((key) => key.generation)
        .sort();
    return { ...peer, loop, disk, onDisk };
  }

  const configure = (voters: readonly Member[], learners: readonly Member[] = []) =>
    status.set({
      voters: voters.map(({ self }) => self),
      learners: learners.map(({ self }) => self),
    });
  return { clock, state, addPeer, addNode, configure };
}

t.test("a follower gets no key, and a learner fetches and saves it", async (t) => {
  const { clock, addPeer, addNode, configure } = createCluster(t);
  const [voter, node] = [await addPeer(first), await addNode()];
  configure([voter]);
  await t.rejects(node.exchange.fetch(first, options), { message: /Only voters/ });
  configure([voter], [node]);
  await clock.advance(1_000);
  t.strictSame(node.onDisk(), [0]);
});

t.test("the second of two nodes holds the key without a vote", async (t) => {
  const { clock, state, addPeer, addNode, configure } = createCluster(t);
  const [voter, node, third] = [await addPeer(first), await addNode(), await addPeer()];
  const setNodes = (members: readonly Member[], eligibility = "active", maxVoters = 5) =>
    state.set({
      ...emptyClusterState,
      maxVoters,
      nodes: new Map(members.map(({ self }) => [self, { id: self, eligibility } as never])),
    });
  const isRefused = (why: string) =>
    t.rejects(node.exchange.fetch(first, options), { message: /Only voters/ }, why);
  configure([voter]);
  setNodes([voter, node], "drain");
  await isRefused("not if it is drained");
  setNodes([voter, node], "active", 1);
  await isRefused("not if only one node may vote");
  setNodes([voter, node, third]);
  await isRefused("not as one of three");
  setNodes([voter, node]);
  await t.rejects(third.exchange.fetch(first, options), { message: /Only voters/ });
  await clock.advance(120_000);
  t.strictSame(node.onDisk(), [0], "it fetches the key, and keeps it");
  setNodes([voter, node], "drain");
  await clock.advance(60_000);
  t.strictSame(node.onDisk(), []);
});

t.test("a key that does not fit the root is refused", async (t) => {
  const { addPeer, configure } = createCluster(t);
  for (const part of ["clusterKeyPem", "caKeyPem"] as const) {
    const [voter, node] = [await addPeer({ ...first, [part]: second[part] }), await addPeer()];
    configure([voter, node]);
    await t.rejects(node.exchange.fetch(first, options), { message: /is invalid/ }, part);
  }
});

t.test("a voter that cannot get the key raises a warning", async (t) => {
  const { clock, addPeer, addNode, configure } = createCluster(t);
  const [voter, node] = [await addPeer(), await addNode()];
  configure([voter, node]);
  await clock.advance(5_000);
  t.strictSame(node.loop.warnings(), [], "not in the first seconds");
  await clock.advance(60_000);
  matchWhole(t, node.loop.warnings(), [{ message: /gives it the cluster key/ }]);
  voter.keys.set([first]);
  await clock.advance(10_000);
  t.strictSame(node.loop.warnings(), []);
});

t.test(
  "a demoted voter deletes its keys once a majority of the voters hold all of them",
  async (t) => {
    const { clock, addPeer, addNode, configure } = createCluster(t);
    const node = await addNode(first, second);
    const late = await addPeer(first);
    configure([await addPeer(first, second), late, await addPeer()]);
    await clock.advance(120_000);
    t.strictSame(node.onDisk(), [0, 1], "one of three is too few");
    late.keys.set([first, second]);
    await clock.advance(20_000);
    t.strictSame(node.onDisk(), []);
  },
);

t.test("a briefly demoted voter keeps the key", async (t) => {
  const { clock, addPeer, addNode, configure } = createCluster(t);
  const [voter, node] = [await addPeer(first), await addNode(first)];
  for (let round = 0; round < 3; round += 1) {
    configure([voter]);
    await clock.advance(20_000);
    t.strictSame(node.onDisk(), [0]);
    configure([voter, node]);
    await clock.advance(20_000);
  }
});

t.test(
  "a learner gets a rotated key, and may vote, only once it is a recorded holder",
  async (t) => {
    const { clock, state, addNode, configure } = createCluster(t);
    const [leader, node] = [await addNode(first, second), await addNode()];
    state.set({
      ...state.get(),
      keyring: rotating,
      keyHolders: [{ nodeId: node.self, generation: 0 }],
    });
    configure([leader], [node]);
    await clock.advance(10_000);
    t.strictSame(node.onDisk(), [0]);
    t.notOk(await leader.loop.mayVote([node.self], options));
    state.set({ ...state.get(), keyHolders: [{ nodeId: node.self, generation: 1 }] });
    await clock.advance(10_000);
    t.strictSame(node.onDisk(), [0, 1]);
    t.ok(await leader.loop.mayVote([node.self], options));
  },
);

t.test("a key is deleted only once its retirement would survive a restart", async (t) => {
  const { clock, state, addNode, configure } = createCluster(t);
  const node = await addNode(first, second);
  configure([node]);
  state.set({
    ...state.get(),
    keyring: { active: first, previous: [], lastGeneration: 0, version: 1 },
  });
  await clock.advance(10_000);
  t.strictSame(node.onDisk(), [0, 1], "a replayed state does not know the newer key");
  const sync = Promise.withResolvers<void>();
  node.disk.synced = sync.promise;
  state.set({
    ...state.get(),
    keyring: { active: second, previous: [], lastGeneration: 1, version: 2 },
  });
  await clock.advance(10_000);
  t.strictSame(node.onDisk(), [0, 1]);
  sync.resolve();
  await clock.advance(1);
  t.strictSame(node.onDisk(), [1]);
});
