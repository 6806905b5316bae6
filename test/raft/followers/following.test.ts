import t from "tap";
import { nodeId, seededRandom } from "../../../src/lib/index.ts";
import { encodeConfiguration, simpleConfiguration } from "../../../src/raft/configuration.ts";
import type { AcceptResult, CommittedBatch } from "../../../src/raft/followers/following.ts";
import {
  type Entry,
  MemoryLogStorage,
  Raft,
  type RaftTiming,
  raftTimings,
} from "../../../src/raft/index.ts";
import { matchWhole } from "../../match-whole.ts";

const [a, b, self] = [nodeId("a"), nodeId("b"), nodeId("self")];
const defaultTiming: RaftTiming = { tickMs: 10, heartbeatTicks: 1, electionTicks: 10 };

/** Creates an entry whose data is its id. */
function entry(index: number, term: number): Entry {
  return { index, term, kind: "normal", data: Buffer.from(`${index}@${term}`) };
}

function configurationEntry(index: number, term: number, voters: readonly string[]): Entry {
  const data = encodeConfiguration(
    simpleConfiguration({ voters: voters.map(nodeId), learners: [] }),
  );
  return { index, term, kind: "configuration", data };
}

/** A node whose log holds these entries, committed up to an index. */
function nodeWith(
  entries: readonly Entry[],
  { commitIndex = 0, term = 3, timing = defaultTiming, seed = 1 } = {},
): Raft {
  const storage = new MemoryLogStorage();
  storage.saveNow({ hardState: { term, vote: undefined, commitIndex }, entries });
  return new Raft({ self, storage, random: seededRandom(seed), timing, appliedIndex: 0 });
}

function batch(overrides: Partial<CommittedBatch>): CommittedBatch {
  const { previous = { index: 0, term: 0 }, entries = [] } = overrides;
  const commitIndex = entries.at(-1)?.index ?? previous.index;
  return { term: 3, leader: undefined, commitIndex, previous, entries, ...overrides };
}

const log = [configurationEntry(1, 1, ["a", "b"]), entry(2, 1), entry(3, 2)];
const formatTerms = (raft: Raft) =>
  Array.from({ length: raft.lastIndex }, (_, position) => raft.termAt(position + 1)).join(" ");

const cases: readonly {
  readonly name: string;
  readonly node: Raft;
  readonly batch: CommittedBatch;
  readonly result: AcceptResult;
  /** Terms of the log afterwards, and its commit index. */
  readonly terms: string;
  readonly commitIndex: number;
}[] = [
  {
    name: "an empty node accepts a log from its start",
    node: nodeWith([]),
    batch: batch({ entries: log }),
    result: "accepted",
    terms: "1 1 2",
    commitIndex: 3,
  },
  {
    name: "locally committed entries are skipped",
    node: nodeWith(log, { commitIndex: 2 }),
    batch: batch({ entries: [...log, entry(4, 3)] }),
    result: "accepted",
    terms: "1 1 2 3",
    commitIndex: 4,
  },
  {
    name: "a conflicting uncommitted tail is replaced, even on a former voter",
    node: nodeWith(
      [configurationEntry(1, 1, ["a", "self"]), entry(2, 1), entry(3, 1), entry(4, 1)],
      {
        commitIndex: 2,
      },
    ),
    batch: batch({ previous: { index: 2, term: 1 }, entries: [entry(3, 2)] }),
    result: "accepted",
    terms: "1 1 2",
    commitIndex: 3,
  },
  {
    name: "a matching uncommitted tail is kept, including its later entries",
    node: nodeWith([...log, entry(4, 3)], { commitIndex: 2 }),
    batch: batch({ previous: { index: 2, term: 1 }, entries: [entry(3, 2)] }),
    result: "accepted",
    terms: "1 1 2 3",
    commitIndex: 3,
  },
  {
    name: "nothing is committed beyond the received entries",
    node: nodeWith([...log, entry(4, 3)], { commitIndex: 2 }),
    batch: batch({ previous: { index: 2, term: 1 }, entries: [entry(3, 2)], commitIndex: 9 }),
    result: "accepted",
    terms: "1 1 2 3",
    commitIndex: 3,
  },
  {
    name: "entries after a gap are rejected",
    node: nodeWith(log, { commitIndex: 2 }),
    batch: batch({ previous: { index: 3, term: 2 }, entries: [entry(4, 3)] }),
    result: "gap",
    terms: "1 1 2",
    commitIndex: 2,
  },
  {
    name: "divergence is detected at the previous entry",
    node: nodeWith(log, { commitIndex: 3 }),
    batch: batch({ previous: { index: 3, term: 3 }, entries: [entry(4, 3)] }),
    result: "diverged",
    terms: "1 1 2",
    commitIndex: 3,
  },
  {
    name: "divergence is detected at a locally committed entry",
    node: nodeWith(log, { commitIndex: 3 }),
    batch: batch({ previous: { index: 2, term: 1 }, entries: [entry(3, 3), entry(4, 3)] }),
    result: "diverged",
    terms: "1 1 2",
    commitIndex: 3,
  },
];

t.test("acceptCommitted", async (t) => {
  for (const { name, node, batch, result, terms, commitIndex } of cases) {
    t.test(name, async (t) => {
      t.equal(node.acceptCommitted(batch), result);
      t.equal(formatTerms(node), terms);
      t.equal(node.commitIndex, commitIndex);
    });
  }
});

t.test("a newer term and a fresh leader hint are adopted", async (t) => {
  const node = nodeWith(log, { commitIndex: 3 });
  const previous = { index: 3, term: 2 };
  node.acceptCommitted(batch({ previous, term: 5, leader: { node: b, ageTicks: 2 } }));
  t.equal(node.term, 5);
  t.strictSame(node.leaderHint, { node: b, ageTicks: 2 });
  node.tick();
  t.strictSame(node.leaderHint, { node: b, ageTicks: 3 });
  node.acceptCommitted(batch({ previous, term: 5, leader: { node: b, ageTicks: 8 } }));
  t.strictSame(node.leaderHint, { node: b, ageTicks: 3 }, "an older hint changes nothing");
  node.acceptCommitted(batch({ previous, term: 5, leader: { node: a, ageTicks: 20 } }));
  t.equal(node.leader, b, "an expired hint changes nothing");
});

t.test("a leader hint relayed over two hops does not expire between heartbeats", async (t) => {
  const { heartbeatTicks, electionTicks } = raftTimings.lan;
  const previous = { index: 3, term: 2 };
  for (const seed of Array.from({ length: 20 }, (_, position) => position + 1)) {
    const options = { commitIndex: 3, timing: raftTimings.lan, seed };
    const [relay, follower] = [nodeWith(log, options), nodeWith(log, options)];
    let lostTicks = 0;
    for (let tick = 0; tick < 10 * electionTicks; tick += 1) {
      for (const node of [relay, follower]) node.tick();
      if (tick % heartbeatTicks === 0) {
        // Worst case: each hop sends just before it receives a fresh hint.
        follower.acceptCommitted(batch({ previous, leader: relay.leaderHint }));
        const leader = { node: a, ageTicks: heartbeatTicks };
        relay.acceptCommitted(batch({ previous, leader }));
      }
      if (tick > heartbeatTicks && follower.leader === undefined) lostTicks += 1;
    }
    t.equal(lostTicks, 0, `seed ${seed}`);
  }
});

t.test(
  "two followers cannot keep a dead leader alive by relaying hints to each other",
  async (t) => {
    const [one, two] = [nodeWith(log, { commitIndex: 3 }), nodeWith(log, { commitIndex: 3 })];
    const previous = { index: 3, term: 2 };
    const relayHint = (from: Raft, to: Raft) =>
      to.acceptCommitted(batch({ previous, leader: from.leaderHint }));
    one.acceptCommitted(batch({ previous, leader: { node: a, ageTicks: 0 } }));
    relayHint(one, two);
    t.equal(two.leader, a);
    for (let tick = 0; tick < 2 * defaultTiming.electionTicks; tick += 1) {
      for (const node of [one, two]) node.tick();
      relayHint(one, two);
      relayHint(two, one);
    }
    t.strictSame([one.leader, two.leader], [undefined, undefined]);
  },
);

t.test("a member accepts entries but ignores leader hints", async (t) => {
  const node = nodeWith([configurationEntry(1, 1, ["a", "b", "self"])], { commitIndex: 1 });
  const previous = { index: 1, term: 1 };
  const leader = { node: a, ageTicks: 0 };
  t.equal(node.acceptCommitted(batch({ previous, entries: [entry(2, 2)], leader })), "accepted");
  t.equal(node.commitIndex, 2);
  t.equal(node.leader, undefined);
  const removal = batch({
    previous: { index: 2, term: 2 },
    entries: [configurationEntry(3, 3, ["a", "b"])],
    leader,
  });
  node.acceptCommitted(removal);
  t.equal(node.leader, a, "it uses hints once it is removed");
});

t.test("a leader refuses committed entries from other nodes", async (t) => {
  const node = nodeWith([configurationEntry(1, 1, ["self"])], { commitIndex: 1, term: 1 });
  node.tick();
  while (node.takeReady() !== undefined) node.markPersisted();
  t.equal(node.role, "leader");
  t.equal(node.acceptCommitted(batch({ previous: { index: 1, term: 1 }, term: 9 })), "refused");
  t.equal(node.role, "leader");
});

t.test("a newer snapshot is accepted, followed by the entries after it", async (t) => {
  const node = nodeWith(log, { commitIndex: 3 });
  const configuration = simpleConfiguration({ voters: [a], learners: [] });
  const snapshot = (index: number, term: number) => ({
    term: 6,
    meta: { index, term, configuration },
    data: Buffer.from("state"),
  });
  t.equal(node.acceptSnapshot(snapshot(3, 2)), "accepted");
  t.equal(node.commitIndex, 3, "an old one changes nothing");
  t.equal(node.acceptSnapshot(snapshot(20, 5)), "accepted");
  t.strictSame([node.commitIndex, node.term], [20, 6]);
  t.strictSame(node.configuration.voters, [a]);
  const next = batch({ term: 6, previous: { index: 20, term: 5 }, entries: [entry(21, 6)] });
  t.equal(node.acceptCommitted(next), "accepted");
  t.equal(node.commitIndex, 21);
});

t.test("readCommitted depends on the subscriber's position", async (t) => {
  const node = nodeWith([...log, entry(4, 3)], { commitIndex: 3 });
  const read = (index: number, term: number) =>
    node.readCommitted({ after: { index, term }, maxBytes: 1e6 });
  matchWhole(t, read(1, 1), { kind: "entries", entries: [{ index: 2 }, { index: 3 }] });
  t.strictSame(
    read(3, 2),
    { kind: "entries", entries: [] },
    "uncommitted entries are not returned",
  );
  t.strictSame(read(4, 3), { kind: "behind" });
  t.strictSame(read(2, 2), { kind: "diverged" });
  const storage = new MemoryLogStorage();
  storage.saveNow({ hardState: { term: 3, vote: undefined, commitIndex: 3 }, entries: log });
  const configuration = simpleConfiguration({ voters: [a, b], learners: [] });
  storage.saveSnapshotNow({ index: 2, term: 1, configuration }, Buffer.from("state"));
  storage.compactNow(2);
  const compacted = new Raft({
    self,
    storage,
    random: seededRandom(1),
    timing: defaultTiming,
    appliedIndex: 2,
  });
  t.strictSame(compacted.readCommitted({ after: { index: 1, term: 1 }, maxBytes: 1e6 }), {
    kind: "compacted",
  });
  matchWhole(t, compacted.readCommitted({ after: { index: 2, term: 1 }, maxBytes: 1e6 }), {
    kind: "entries",
    entries: [{ index: 3 }],
  });
});

const snapshotAt = (index: number, term: number) => ({
  term: 3,
  meta: { index, term, configuration: simpleConfiguration({ voters: [a], learners: [] }) },
  data: new Uint8Array(),
});
const asVoter = () =>
  nodeWith([configurationEntry(1, 1, ["a", "self"]), entry(2, 1), entry(3, 1)], { commitIndex: 1 });

t.test("a snapshot whose entry is in the log only commits it", async (t) => {
  const node = asVoter();
  node.acceptSnapshot({ ...snapshotAt(1, 1), term: 9 });
  t.equal(node.acceptSnapshot(snapshotAt(2, 1)), "accepted");
  t.strictSame([formatTerms(node), node.commitIndex, node.term], ["1 1 1", 2, 3]);
});

for (const [name, accept] of Object.entries({
  entries: (node: Raft) =>
    node.acceptCommitted(batch({ previous: { index: 1, term: 1 }, entries: [entry(2, 2)] })),
  snapshots: (node: Raft) => node.acceptSnapshot(snapshotAt(9, 2)),
})) {
  t.test(`new ${name} end a pre-campaign, but a follower keeps its leader`, async (t) => {
    const [preCandidate, following] = [asVoter(), asVoter()];
    for (let tick = 0; tick < 20; tick += 1) preCandidate.tick();
    preCandidate.acceptCommitted(batch({}));
    t.strictSame([preCandidate.role, preCandidate.leaderHint], ["pre_candidate", undefined]);
    t.strictSame(
      [accept(preCandidate), preCandidate.role, preCandidate.leaderHint],
      ["accepted", "follower", undefined],
    );
    following.step(a, { kind: "heartbeat", term: 3, commitIndex: 0, readContext: 0 });
    t.strictSame([accept(following), following.leader], ["accepted", a]);
  });

  t.test(`neither a candidate nor a leader accepts ${name}`, async (t) => {
    const node = asVoter();
    node.step(a, { kind: "timeout_now", term: 3 });
    t.strictSame([accept(node), node.role], ["refused", "candidate"]);
    for (const from of [a, self])
      node.step(from, { kind: "vote_response", term: 4, isGranted: true });
    t.strictSame([accept(node), node.role], ["refused", "leader"]);
  });
}

t.test(
  "a follower adopts a hint for a different leader even if older, but never for itself",
  async (t) => {
    const node = nodeWith(log);
    for (const [hinted, ageTicks] of [
      [a, 1],
      [b, 19],
      [self, 0],
    ] as const)
      node.acceptCommitted(batch({ leader: { node: hinted, ageTicks } }));
    t.strictSame(node.leaderHint, { node: b, ageTicks: 19 });
  },
);
