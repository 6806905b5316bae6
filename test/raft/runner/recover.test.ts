import t from "tap";
import { nodeId, seededRandom } from "../../../src/lib/index.ts";
import { type Entry, MemoryLogStorage, type RaftRunnerOptions } from "../../../src/raft/index.ts";
import { Raft } from "../../../src/raft/raft.ts";
import { matchWhole } from "../../match-whole.ts";
import {
  fastTiming,
  findLeader,
  MemoryRaftNetwork,
  soon,
  startCluster,
  startNode,
  type TestNode,
  toBytes,
  whenStatus,
} from "../runners.ts";

const dispose = async (nodes: readonly TestNode[]) => {
  for (const { runner } of nodes) await runner[Symbol.asyncDispose]();
};

t.test("after a lost quorum, recovery keeps the survivor's whole log", async (t) => {
  const network = new MemoryRaftNetwork();
  const nodes = await startCluster(network, ["a", "b", "c", "d", "e"]);
  const leader = findLeader(nodes);
  for (let number = 0; number < 10; number += 1) {
    await leader.runner.propose(toBytes(`before ${number}`), soon());
  }
  const others = nodes.filter((node) => node !== leader);
  const [survivor, second] = others;
  if (survivor === undefined || second === undefined) throw new Error("the test needs five nodes");
  await t.rejects(
    survivor.runner.recover({ learners: [], data: toBytes("x") }, soon()),
    { code: "has_quorum" },
    "refused while there is a leader",
  );

  const lost = nodes.filter((node) => node !== survivor && node !== second);
  for (const { id } of lost) network.down.add(id);
  await whenStatus(survivor, ({ leader: known }) => known === undefined);
  const positions = await survivor.runner.positions(
    nodes.map(({ id }) => id).filter((id) => id !== survivor.id),
    soon(),
  );
  t.strictSame([...positions.keys()], [second.id], "the lost nodes do not respond");

  await survivor.runner.recover({ learners: [second.id], data: toBytes("recovered") }, soon());
  await survivor.runner.propose(toBytes("after"), soon());
  const { texts } = survivor.stateMachine;
  t.strictSame(
    texts.slice(0, 10),
    Array.from({ length: 10 }, (_, number) => `before ${number}`),
  );
  t.strictSame(texts.slice(10), ["recovered", "after"]);
  matchWhole(t, survivor.runner.status.get(), { voters: [survivor.id], learners: [second.id] });
  await second.runner.barrier(soon());
  t.strictSame(second.stateMachine.texts, texts, "the other survivor has it too");
  await dispose(nodes);

  const again = await startNode(network, survivor.id, { memory: survivor.storage });
  await again.runner.barrier(soon());
  t.strictSame(again.stateMachine.texts, texts, "it survives a restart");
  await dispose([again]);
});

t.test("survivors that recover at the same time do not mix their histories", async (t) => {
  const network = new MemoryRaftNetwork();
  const ended = Promise.withResolvers<unknown>();
  const stop: Pick<RaftRunnerOptions, "onFatal"> = { onFatal: ended.resolve };
  const nodes = await startCluster(network, ["a", "b", "c", "d", "e"], stop);
  const [one, two, ...lost] = nodes.filter((node) => node !== findLeader(nodes));
  if (one === undefined || two === undefined) throw new Error("the test needs five nodes");
  for (const { id } of [findLeader(nodes), ...lost]) network.down.add(id);
  const pair = [one, two];
  for (const node of pair) await whenStatus(node, ({ leader }) => leader === undefined);
  await Promise.all(
    pair.map(({ id, runner }) => {
      const learners = pair.map((other) => other.id).filter((other) => other !== id);
      return runner.recover({ learners, data: toBytes(`recovered by ${id}`) }, soon());
    }),
  );
  const winner = one.runner.status.get().term > two.runner.status.get().term ? one : two;
  const loser = winner === one ? two : one;
  t.not(one.runner.status.get().term, two.runner.status.get().term, "their terms differ");
  await winner.runner.propose(toBytes("after"), soon());
  matchWhole(t, winner.runner.status.get(), { leader: winner.id, voters: [winner.id] });
  t.match(`${await ended.promise}`, /history has diverged.* join again/);
  await t.rejects(loser.runner.propose(toBytes("x"), soon()), { code: "stopped" });
  await dispose(nodes);
});

t.test("an append that conflicts with a committed entry is fatal", (t) => {
  const data = toBytes("x");
  const entry = (index: number, term: number): Entry => ({ index, term, kind: "normal", data });
  const createRaft = async () => {
    const storage = new MemoryLogStorage();
    const hardState = { term: 2, vote: undefined, commitIndex: 3 };
    await storage.save({ hardState, entries: [entry(1, 1), entry(2, 2), entry(3, 2)] });
    const random = seededRandom(1);
    return new Raft({ self: nodeId("a"), storage, random, timing: fastTiming, appliedIndex: 0 });
  };
  const append = { kind: "append_request", term: 9, commitIndex: 0 } as const;
  const cases = [
    { name: "conflict in the previous entry", previous: { index: 2, term: 1 }, entries: [] },
    { name: "conflict in a new entry", previous: { index: 1, term: 1 }, entries: [entry(2, 9)] },
  ];
  return Promise.all(
    cases.map(async ({ name, ...each }) => {
      const raft = await createRaft();
      t.throws(() => raft.step(nodeId("b"), { ...append, ...each }), /history has diverged/, name);
    }),
  );
});
