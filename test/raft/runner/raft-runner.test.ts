import t from "tap";
import { type Clock, nodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { RaftError } from "../../../src/raft/index.ts";
import { MemoryLogStorage } from "../../../src/raft/index.ts";
import {
  decodeLeaderRequest,
  encodeLeaderRpc,
  encodeProposal,
} from "../../../src/raft/proposal.ts";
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

async function dispose(nodes: readonly TestNode[]): Promise<void> {
  await Promise.all(nodes.map(({ runner }) => runner[Symbol.asyncDispose]()));
}

function others(nodes: readonly TestNode[], one: TestNode): readonly TestNode[] {
  return nodes.filter((node) => node !== one);
}

t.test(
  "a single bootstrapped node commits alone and keeps its entries across a restart",
  async (t) => {
    const network = new MemoryRaftNetwork();
    const node = await startNode(network, "a", { bootstrap: true });
    const index = await node.runner.propose(toBytes("one"), soon());
    t.ok(index > 1);
    await node.runner[Symbol.asyncDispose]();
    await t.rejects(node.runner.propose(toBytes("late"), soon()), { code: "stopped" });

    const again = await startNode(network, "a", { memory: node.storage, bootstrap: true });
    await again.runner.barrier(soon());
    t.strictSame(again.stateMachine.texts, ["one"]);
    await dispose([again]);
  },
);

t.test("every node accepts proposals, and all apply them in the same order", async (t) => {
  const nodes = await startCluster(new MemoryRaftNetwork(), ["a", "b", "c"]);
  const count = 60;
  const indexes = await Promise.all(
    Array.from({ length: count }, (_, number) => {
      const node = nodes[number % nodes.length];
      return node?.runner.propose(toBytes(`p${number}`), soon());
    }),
  );
  t.equal(new Set(indexes).size, count, "each has its own index");
  for (const { runner } of nodes) await runner.barrier(soon());
  const [first] = nodes;
  t.equal(first?.stateMachine.texts.length, count);
  for (const { stateMachine } of nodes) t.strictSame(stateMachine.texts, first?.stateMachine.texts);
  await dispose(nodes);
});

t.test("announce sends the commit index without waiting for a timer", async (t) => {
  let isFrozen = false;
  const { promise: thawed, resolve: thaw } = Promise.withResolvers<void>();
  const clock: Clock = {
    ...systemClock,
    sleep: async (ms, options) => {
      await systemClock.sleep(ms, options);
      if (isFrozen) await thawed;
    },
  };
  const nodes = await startCluster(new MemoryRaftNetwork(), ["a", "b", "c"], { clock });
  isFrozen = true;
  const leader = findLeader(nodes);
  const index = await leader.runner.propose(toBytes("act"), soon());
  for (const { stateMachine } of others(nodes, leader)) t.strictSame(stateMachine.texts, []);
  leader.runner.announce();
  for (const node of nodes) {
    await whenStatus(node, ({ appliedIndex }) => appliedIndex >= index);
    t.strictSame(node.stateMachine.texts, ["act"]);
  }
  thaw();
  await dispose(nodes);
});

t.test("a forwarded proposal whose response is lost is resent and applied once", async (t) => {
  const network = new MemoryRaftNetwork();
  const nodes = await startCluster(network, ["a", "b", "c"]);
  const follower = others(nodes, findLeader(nodes))[0];
  network.responsesToDrop = 1;
  // Only a large proposal goes in a request, which has a response.
  const text = "once".padEnd(20_000);
  await follower?.runner.propose(toBytes(text), soon());
  await follower?.runner.barrier(soon());
  t.equal(network.responsesToDrop, 0, "the response was dropped");
  t.strictSame(follower?.stateMachine.texts, [text]);
  await dispose(nodes);
});

t.test("a proposal with an id is applied once, even if repeated on another node", async (t) => {
  const nodes = await startCluster(new MemoryRaftNetwork(), ["a", "b", "c"]);
  const [follower, other] = others(nodes, findLeader(nodes));
  const named = { ...soon(), id: "the-one" };
  const index = await follower?.runner.propose(toBytes("once"), named);
  t.equal(
    await follower?.runner.propose(toBytes("once"), named),
    index,
    "returns the original index",
  );
  t.equal(await other?.runner.propose(toBytes("once"), named), index, "also on another node");
  await follower?.runner.barrier(soon());
  t.strictSame(follower?.stateMachine.texts, ["once"]);
  await dispose(nodes);
});

t.test(
  "proposals succeed after the leader is lost, and it catches up when it returns",
  async (t) => {
    const network = new MemoryRaftNetwork();
    const nodes = await startCluster(network, ["a", "b", "c"]);
    const old = findLeader(nodes);
    const rest = others(nodes, old);
    const [follower] = rest;
    if (follower === undefined) throw new Error("there is no follower");
    network.down.add(old.id);
    await follower.runner.propose(toBytes("after"), soon());
    t.not(follower.runner.status.get().leader, old.id);
    await whenStatus(old, ({ hasQuorum }) => !hasQuorum);
    network.down.delete(old.id);
    await old.runner.barrier(soon());
    t.strictSame(old.stateMachine.texts, ["after"]);
    await dispose(nodes);
  },
);

t.test("a leader whose connections break is replaced before the election timeout", async (t) => {
  const network = new MemoryRaftNetwork();
  const electionTicks = 400;
  const timing = { tickMs: 5, heartbeatTicks: 2, electionTicks };
  const nodes = await startCluster(network, ["a", "b", "c"], { timing });
  const old = findLeader(nodes);
  const [follower] = others(nodes, old);
  const startMs = systemClock.monotonic();
  network.disconnect(old.id);
  await follower?.runner.propose(toBytes("after"), soon());
  const tookMs = systemClock.monotonic() - startMs;
  t.ok(tookMs < electionTicks * timing.tickMs, "faster than an election timeout");
  await dispose(nodes);
});

t.test("write latency close to the election timeout appears in the status", async (t) => {
  const memory = new SlowStorage();
  const timing = { tickMs: 5, heartbeatTicks: 2, electionTicks: 200 };
  const overrides = { memory, timing, bootstrap: true };
  const alone = await startNode(new MemoryRaftNetwork(), "a", overrides);
  await alone.runner.propose(toBytes("fast"), soon());
  t.equal(alone.runner.status.get().slowWriteMs, undefined);
  memory.delayMs = 400;
  await alone.runner.propose(toBytes("slow"), soon());
  const { slowWriteMs = 0 } = await whenStatus(alone, (status) => status.slowWriteMs !== undefined);
  t.ok(slowWriteMs >= memory.delayMs - 1);
  await dispose([alone]);
});

class SlowStorage extends MemoryLogStorage {
  delayMs = 0;

  override async save(batch: Parameters<MemoryLogStorage["save"]>[0]): Promise<void> {
    if (this.delayMs > 0) await systemClock.sleep(this.delayMs, soon());
    await super.save(batch);
  }
}

t.test(
  "a leader with a hung disk transfers leadership and catches up once it recovers",
  async (t) => {
    const nodes = await startCluster(new MemoryRaftNetwork(), ["a", "b", "c"]);
    const old = findLeader(nodes);
    const follower = others(nodes, old)[0];
    const { promise: repaired, resolve: repair } = Promise.withResolvers<void>();
    const save = old.storage.save.bind(old.storage);
    old.storage.save = async (batch) => {
      await repaired;
      await save(batch);
    };
    await follower?.runner.propose(toBytes("the others hold it"), soon());
    for (const node of others(nodes, old)) {
      await whenStatus(node, ({ leader }) => leader !== undefined && leader !== old.id);
    }
    await follower?.runner.propose(toBytes("after"), soon());
    t.strictSame(old.stateMachine.texts, []);
    repair();
    await old.runner.barrier(soon());
    t.strictSame(old.stateMachine.texts, ["the others hold it", "after"]);
    await dispose(nodes);
  },
);

t.test("without a quorum, proposals and reads fail with no_quorum", async (t) => {
  const network = new MemoryRaftNetwork();
  const nodes = await startCluster(network, ["a", "b", "c"]);
  const leader = findLeader(nodes);
  for (const { id } of others(nodes, leader)) network.down.add(id);
  const refusal = { code: "no_quorum", message: /permanently lost.*: skein recover$/ };
  await t.rejects(leader.runner.propose(toBytes("lost?"), soon()), refusal);
  await whenStatus(leader, ({ hasQuorum }) => !hasQuorum);
  await t.rejects(leader.runner.barrier(soon()), { code: "no_quorum" });
  await dispose(nodes);
});

t.test("a node restarted without a quorum applies its committed entries", async (t) => {
  const network = new MemoryRaftNetwork();
  const nodes = await startCluster(network, ["a", "b", "c"]);
  const [, , last] = nodes;
  if (last === undefined) throw new Error("the test needs three nodes");
  await last.runner.propose(toBytes("committed"), soon());
  await last.runner.saveApplied();
  await dispose(nodes);
  const alone = await startNode(network, "c", { memory: last.storage });
  t.strictSame(alone.stateMachine.texts, ["committed"], "applied when startRaft resolves");
  t.equal(alone.runner.status.get().hasQuorum, false);
  await dispose([alone]);
});

t.test(
  "saveApplied called during apply covers that entry, which is applied only once",
  async (t) => {
    const network = new MemoryRaftNetwork();
    const snapshots = { everyEntries: 1, everyBytes: 1e9, retainedEntries: 5 };
    const node = await startNode(network, "a", { bootstrap: true, snapshots });
    const { stateMachine, runner, storage } = node;
    const saved: number[] = [];
    const saving: Promise<unknown>[] = [];
    const apply = stateMachine.apply.bind(stateMachine);
    stateMachine.apply = (entry: { readonly index: number; readonly data: Uint8Array }) => {
      apply(entry);
      const isSaved = () => storage.hardState().commitIndex >= entry.index;
      saving.push(runner.saveApplied().then(() => isSaved() && saved.push(entry.index)));
    };
    const indexes = [
      await runner.propose(toBytes("one"), soon()),
      await runner.propose(toBytes("two"), soon()),
    ];
    await Promise.all(saving);
    t.strictSame(saved, indexes);
    await dispose([node]);
    const again = await startNode(network, "a", { memory: storage });
    t.strictSame(again.stateMachine.texts, ["one", "two"]);
    await dispose([again]);
  },
);

t.test("leadership moves to another voter on request", async (t) => {
  // A transfer is abandoned after an election timeout, which a busy host must not reach.
  const timing = { tickMs: 5, heartbeatTicks: 2, electionTicks: 400 };
  const nodes = await startCluster(new MemoryRaftNetwork(), ["a", "b", "c"], { timing });
  const old = findLeader(nodes);
  const next = await old.runner.transferLeadership(soon());
  t.ok(next !== undefined && next !== old.id);
  await old.runner.propose(toBytes("by the old one, through the new one"), soon());
  const [follower] = others(nodes, old).filter(({ id }) => id !== next);
  if (follower === undefined) throw new Error("the test needs three nodes");
  await t.rejects(follower.runner.transferLeadership(soon()), { code: "not_leader" });
  await dispose(nodes);
});

t.test("a voter with the whole log takes leadership by a campaign", async (t) => {
  const nodes = await startCluster(new MemoryRaftNetwork(), ["a", "b", "c"]);
  const old = findLeader(nodes);
  const [next] = others(nodes, old);
  if (next === undefined) throw new Error("the test needs three nodes");
  await next.runner.barrier(soon());
  next.runner.campaign();
  await whenStatus(old, ({ leader }) => leader !== undefined && leader !== old.id);
  t.equal(findLeader(nodes).id, next.id);
  await dispose(nodes);
});

t.test("a joint configuration can demote the leader itself", async (t) => {
  const network = new MemoryRaftNetwork();
  const nodes = await startCluster(network, ["a", "b", "c"]);
  const [a, b, c] = nodes;
  if (a === undefined || b === undefined || c === undefined)
    throw new Error("the test needs three nodes");
  const d = await startNode(network, "d");
  const target = { voters: [b.id, c.id, d.id], learners: [a.id] };
  const leader = findLeader(nodes);
  await leader.runner.changeConfiguration(target, soon());
  const all = [a, b, c, d];
  for (const node of all) await whenStatus(node, (s) => s.isSettled && s.voters.includes(d.id));
  await whenStatus(a, (status) => status.hasQuorum && status.leader !== a.id);
  await a.runner.propose(toBytes("by a learner"), soon());
  await d.runner.barrier(soon());
  t.strictSame(d.stateMachine.texts, ["by a learner"]);
  const now = findLeader(all);
  t.strictSame(
    now.runner.progress()?.map(({ node }) => node),
    all.map(({ id }) => id),
  );
  await t.rejects(now.runner.changeConfiguration({ voters: [], learners: [] }, soon()), {
    code: "invalid_configuration",
  });
  await dispose(all);
});

t.test("a new member far behind gets a snapshot, deduplication included", async (t) => {
  const network = new MemoryRaftNetwork();
  const snapshots = { everyEntries: 20, everyBytes: 1e9, retainedEntries: 2 };
  const nodes = await startCluster(network, ["a"], { snapshots });
  const [a] = nodes;
  if (a === undefined) throw new Error("there is no node");
  for (let number = 0; number < 50; number += 1) {
    await a.runner.propose(toBytes(`e${number}`), soon());
  }
  t.ok(a.storage.firstIndex() > 10, "the log was compacted");
  const b = await startNode(network, "b", { snapshots });
  await a.runner.changeConfiguration({ voters: [a.id], learners: [b.id] }, soon());
  await b.runner.barrier(soon());
  t.strictSame(b.stateMachine.texts, a.stateMachine.texts);
  t.equal(b.stateMachine.restores, 1);
  await dispose([a, b]);
  const again = await startNode(network, "b", { memory: b.storage });
  t.strictSame(
    again.stateMachine.texts,
    a.stateMachine.texts,
    "snapshot and log give the same state",
  );
  await dispose([again]);
});

t.test("a member that fetches more slowly than snapshots are made catches up", async (t) => {
  const network = new MemoryRaftNetwork();
  const snapshots = { everyEntries: 2, everyBytes: 1e9, retainedEntries: 1 };
  const [a] = await startCluster(network, ["a"], { snapshots });
  if (a === undefined) throw new Error("there is no node");
  for (let number = 0; number < 4; number += 1) {
    await a.runner.propose(toBytes("x".repeat(400_000)), soon());
  }
  const transport = network.transport(nodeId("b"));
  let chunks = 0;
  const b = await startNode(network, "b", {
    transport: {
      ...transport,
      request: async (to, body, options) => {
        if (decodeLeaderRequest(body).kind === "snapshot_chunk") {
          chunks += 1;
          const before = a.storage.snapshotMeta()?.index;
          for (let number = 0; a.storage.snapshotMeta()?.index === before; number += 1) {
            await a.runner.propose(toBytes(`${chunks} ${number}`), soon());
          }
        }
        return await transport.request(to, body, options);
      },
    },
  });
  await a.runner.changeConfiguration({ voters: [a.id], learners: [b.id] }, soon());
  await b.runner.barrier(soon());
  const { texts } = b.stateMachine;
  t.ok(texts.length > 4, `${texts.length} entries`);
  t.strictSame(texts, a.stateMachine.texts.slice(0, texts.length));
  t.equal(b.stateMachine.restores, 1, "the first snapshot was enough");
  t.ok(chunks > 2, `${chunks} chunks, and a newer snapshot before each`);
  await dispose([a, b]);
});

t.test("a voter catches up even if its snapshot acknowledgement is lost", async (t) => {
  const network = new MemoryRaftNetwork();
  const snapshots = { everyEntries: 20, everyBytes: 1e9, retainedEntries: 2 };
  const nodes = await startCluster(network, ["a", "b", "c"], { snapshots });
  const leader = findLeader(nodes);
  const [behind] = others(nodes, leader);
  if (behind === undefined) throw new Error("the test needs three nodes");
  network.down.add(behind.id);
  for (let number = 0; number < 50; number += 1) {
    await leader.runner.propose(toBytes(`e${number}`), soon());
  }
  let lost = 0;
  network.isLost = (from, { kind }) => {
    const isLost = from === behind.id && kind === "append_accepted" && lost === 0;
    if (isLost) lost += 1;
    return isLost;
  };
  network.down.delete(behind.id);
  await behind.runner.barrier(soon());
  t.equal(lost, 1);
  t.strictSame(behind.stateMachine.texts, leader.stateMachine.texts);
  t.equal(behind.stateMachine.restores, 1);
  await dispose(nodes);
});

t.test("a failed write stops the runner and is never retried", async (t) => {
  const storage = new MemoryLogStorage();
  const node = await startNode(new MemoryRaftNetwork(), "a", { memory: storage, bootstrap: true });
  await node.runner.barrier(soon());
  await node.runner[Symbol.asyncDispose]();
  let saves = 0;
  storage.save = async () => {
    saves += 1;
    throw new Error("disk on fire");
  };
  const failed = Promise.withResolvers<unknown>();
  const broken = await startNode(new MemoryRaftNetwork(), "a", {
    memory: storage,
    onFatal: failed.resolve,
  });
  const proposal = broken.runner.propose(toBytes("x"), soon());
  await t.rejects(proposal, { code: "storage_failed" });
  t.match(await failed.promise, { message: "disk on fire" });
  t.equal(saves, 1);
  await dispose([broken]);
});

t.test("a proposal can be cancelled, and an oversized one is rejected", async (t) => {
  const node = await startNode(new MemoryRaftNetwork(), "a");
  const controller = new AbortController();
  const waiting = node.runner.propose(toBytes("x"), { signal: controller.signal });
  controller.abort(new Error("never mind"));
  await t.rejects(waiting, { message: "never mind" });
  const error = await node.runner
    .propose(new Uint8Array(2 ** 20), soon())
    .catch((thrown: RaftError) => thrown);
  t.match(error, { code: "too_large" });
  await dispose([node]);
});

t.test("every node immediately rejects a proposal id of invalid length", async (t) => {
  const nodes = await startCluster(new MemoryRaftNetwork(), ["a", "b", "c"]);
  for (const { runner } of nodes) {
    for (const id of ["", "x".repeat(65), "é".repeat(33)]) {
      const refusal = { code: "too_large", message: /must have 1 to 64 bytes/ };
      await t.rejects(runner.propose(toBytes("named"), { ...soon(), id }), refusal);
    }
    await runner.propose(toBytes("named"), { ...soon(), id: "é".repeat(32) });
  }
  t.strictSame(nodes[0]?.stateMachine.texts, ["named"]);
  await dispose(nodes);
});

t.test("an unreadable snapshot is discarded without stopping the log", async (t) => {
  const network = new MemoryRaftNetwork();
  const nodes = await startCluster(network, ["a", "b", "c"]);
  const leader = findLeader(nodes);
  const follower = nodes.find((node) => node !== leader);
  if (follower === undefined) throw new Error("the test needs three nodes");
  const { term } = follower.runner.status.get();
  const voters = nodes.map(({ id }) => id);
  const configuration = { voters, votersOutgoing: [], learners: [], learnersNext: [] };
  const meta = { index: 1_000, term, configuration };
  network
    .transport(leader.id)
    .send(follower.id, [{ kind: "snapshot_offer", term, meta, bytes: 0 }]);
  await leader.runner.propose(toBytes("after"), soon());
  await follower.runner.barrier(soon());
  t.strictSame(follower.stateMachine.texts, ["after"]);
  t.equal(follower.storage.snapshotMeta(), undefined);
  for (const { runner } of nodes) await runner[Symbol.asyncDispose]();
});

t.test("an offer of an already committed snapshot is acknowledged", async (t) => {
  const network = new MemoryRaftNetwork();
  const node = await startNode(network, "a", { bootstrap: true });
  await node.runner.propose(toBytes("one"), soon());
  const { commitIndex, term, voters } = node.runner.status.get();
  const configuration = { voters, votersOutgoing: [], learners: [], learnersNext: [] };
  const meta = { index: commitIndex - 1, term, configuration };
  const leader = network.transport(nodeId("leader"));
  const accepted = Promise.withResolvers<number>();
  leader.onMessages((_, messages) => {
    const response = messages.find(({ kind }) => kind === "append_accepted");
    if (response?.kind === "append_accepted") accepted.resolve(response.matchIndex);
  });
  leader.send(node.id, [{ kind: "snapshot_offer", term: term + 1, meta, bytes: 10 }]);
  t.ok((await accepted.promise) >= commitIndex, "the leader receives the match index");
  await dispose([node]);
});

t.test("a proposal id that is in the log twice is applied only the first time", async (t) => {
  const network = new MemoryRaftNetwork();
  const nodes = await startCluster(network, ["a", "b", "c"]);
  const leader = findLeader(nodes);
  const [follower] = others(nodes, leader);
  if (follower === undefined) throw new Error("the test needs three nodes");
  const proposals = ["one", "two"].map((text) => encodeProposal({ id: "x", data: toBytes(text) }));
  const body = encodeLeaderRpc({ kind: "propose", proposals });
  await network.transport(follower.id).request(leader.id, body, soon());
  await leader.runner.propose(toBytes("after"), soon());
  t.strictSame(leader.stateMachine.texts, ["one", "after"]);
  await dispose(nodes);
});

t.test(
  "a proposal lost with the leader that accepted it is resent to the next leader",
  async (t) => {
    const network = new MemoryRaftNetwork();
    const plain = network.transport.bind(network);
    let whenAccepted = (): void => undefined;
    network.transport = (self) => {
      const transport = plain(self);
      const request: typeof transport.request = async (...request) => {
        const response = await transport.request(...request);
        whenAccepted();
        return response;
      };
      return { ...transport, request };
    };
    const nodes = await startCluster(network, ["a", "b", "c"]);
    const leader = findLeader(nodes);
    const [follower] = others(nodes, leader);
    if (follower === undefined) throw new Error("the test needs three nodes");
    whenAccepted = () => {
      // Partition the leader before it can replicate the entry.
      network.down.add(leader.id);
      whenAccepted = () => undefined;
    };
    // Only a large proposal goes in a request, whose response shows that it was accepted.
    const text = "kept".padEnd(20_000);
    await follower.runner.propose(toBytes(text), soon());
    t.not(findLeader(others(nodes, leader)), leader);
    t.strictSame(follower.stateMachine.texts, [text]);
    t.strictSame(leader.stateMachine.texts, []);
    await dispose(nodes);
  },
);

t.test("a node takes a snapshot when applying its entries has taken long", async (t) => {
  let extraMs = 0;
  const clock = { ...systemClock, monotonic: () => systemClock.monotonic() + extraMs };
  const snapshots = { everyEntries: 1e9, everyBytes: 1e9, everyApplyMs: 1_000, retainedEntries: 0 };
  const options = { bootstrap: true, snapshots, clock };
  const { runner, stateMachine, storage } = await startNode(new MemoryRaftNetwork(), "a", options);
  t.teardown(() => runner[Symbol.asyncDispose]());
  const apply = stateMachine.apply.bind(stateMachine);
  stateMachine.apply = (entry) => {
    extraMs += 100;
    apply(entry);
  };
  const propose = async (count: number) => {
    for (let i = 0; i < count; i += 1) await runner.propose(toBytes("e"), soon());
  };
  await propose(3);
  t.equal(storage.firstIndex(), 1);
  await propose(10);
  t.ok(storage.firstIndex() > 3, "the log was compacted");
});
