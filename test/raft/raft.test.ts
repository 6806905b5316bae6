import t from "tap";
import { type Message, Raft } from "../../src/raft/index.ts";
import {
  a,
  b,
  c,
  configurationEntry,
  d,
  entry,
  makeConfiguration,
  storageWith,
} from "./builders.ts";
import { CoreCluster } from "./core-cluster.ts";

/** Boundary tests of the core's timers, limits and guards. */

const lastEntry = { index: 1, term: 1 };
const heartbeat = { kind: "heartbeat", term: 1, commitIndex: 0, readContext: 0 } as const;

/** Creates node `b`, whose election timeout is 18 ticks. */
function createMember(storage = storageWith([configurationEntry(1, "abc")])): Raft {
  const timing = { tickMs: 1, heartbeatTicks: 3, electionTicks: 12 };
  return new Raft({
    self: b,
    storage,
    random: { next: () => 0.5 },
    timing,
    appliedIndex: storage.snapshotMeta()?.index ?? 0,
  });
}

function advance(raft: Raft, ticks: number): Raft {
  for (let tick = 0; tick < ticks; tick += 1) raft.tick();
  return raft;
}

/** Steps one message and returns the messages that it causes. */
function collectResponses(raft: Raft, message: Message, from = a): readonly Message[] {
  raft.takeReady();
  raft.step(from, message);
  const { send = [], sendAfterPersist = [] } = raft.takeReady() ?? {};
  return [...send, ...sendAfterPersist].map((each) => each.message);
}

function createLeader(): Raft {
  const raft = createMember();
  raft.step(a, { kind: "timeout_now", term: 1 });
  for (const from of [a, c]) raft.step(from, { kind: "vote_response", term: 2, isGranted: true });
  return raft;
}

function ledByA(options: Partial<ConstructorParameters<typeof CoreCluster>[0]> = {}) {
  const cluster = new CoreCluster({ voters: ["a", "b", "c"], ...options });
  cluster.elect("a");
  return { cluster, raft: cluster.raft("a") };
}

t.test("only a sole voter campaigns on its first tick", async (t) => {
  const due = ["b", "a", "bc"].map(
    (voters) =>
      createMember(storageWith([configurationEntry(1, voters, voters === "a" ? "b" : "")]))
        .ticksUntilDue,
  );
  t.strictSame(due, [1, 18, 18]);
});

t.test("a follower campaigns sooner when the connection to its leader breaks", async (t) => {
  const raft = createMember();
  raft.step(a, heartbeat);
  advance(raft, 2).reportDisconnect(c);
  t.equal(raft.ticksUntilDue, 16);
  raft.reportDisconnect(a);
  t.equal(raft.ticksUntilDue, 5);
});

t.test(
  "a leader has work at each heartbeat, and at every tick when it may step down",
  async (t) => {
    const raft = createLeader();
    const due = Array.from({ length: 12 }, () => advance(raft, 1).ticksUntilDue);
    t.strictSame(due, [2, 1, 3, 2, 1, 3, 2, 1, 3, 1, 1, 1]);
    t.strictSame([raft.role, advance(raft, 1).role], ["leader", "follower"]);
    const leaving = createLeader();
    leaving.transferLeadership(a);
    t.equal(leaving.ticksUntilDue, 1);
  },
);

t.test(
  "a voter stays active and a transfer target for one election timeout without contact",
  async (t) => {
    const raft = advance(createLeader(), 12);
    raft.step(c, { kind: "heartbeat_response", term: 2, readContext: 0 });
    const seen = () => [raft.progress()?.[0]?.isActive, raft.mostAdvancedVoter()];
    t.strictSame(seen(), [true, a]);
    raft.tick();
    t.strictSame(seen(), [false, c]);
  },
);

t.test(
  "leadership transfers only to another voter, preferably the one with the longest log",
  async (t) => {
    const { cluster, raft } = ledByA();
    raft.proposeConfiguration(makeConfiguration("abc", "d"));
    cluster.drain("a");
    cluster.deliver(({ to }) => to !== b);
    t.equal(raft.mostAdvancedVoter(), c);
    t.strictSame(
      [a, d, c, c].map((to) => raft.transferLeadership(to)),
      [false, false, true, true],
    );
    t.strictSame(raft.proposeConfiguration(makeConfiguration("abc")), {
      kind: "dropped",
      reason: "pending",
    });
  },
);

t.test("leader-only methods do nothing on a follower", async (t) => {
  const raft = createMember();
  raft.announceCommit();
  t.strictSame(
    [raft.progress(), raft.mostAdvancedVoter(), raft.readIndex()],
    [undefined, undefined, undefined],
  );
  t.strictSame([raft.transferLeadership(a), raft.isAnnouncementDue], [false, false]);
  t.throws(() => raft.markPersisted(), /acknowledged once/);
});

t.test("a leader ignores impossible responses and TimeoutNow", async (t) => {
  const { raft } = ledByA();
  raft.readIndex();
  raft.takeReady();
  const before = raft.progress();
  raft.step(b, { kind: "append_accepted", term: 2, matchIndex: 3 });
  raft.step(b, { kind: "heartbeat_response", term: 2, readContext: 2 });
  raft.step(d, { kind: "append_rejected", term: 2, rejectedIndex: 1, hint: lastEntry });
  raft.step(b, { kind: "timeout_now", term: 2 });
  t.strictSame([raft.takeReady(), raft.progress()], [undefined, before]);
  t.throws(() => raft.step(b, { ...heartbeat, term: 2 }), /has only one leader/);
});

t.test("a stale heartbeat response does not revoke a read confirmation", async (t) => {
  const { cluster, raft } = ledByA({ voters: [..."abcde"] });
  raft.readIndex();
  for (const [from, readContext] of [
    [b, 1],
    [b, 0],
    [c, 1],
  ] as const)
    cluster.step("a", from, { kind: "heartbeat_response", term: 2, readContext });
  t.strictSame(cluster.node("a").reads, [2]);
});

t.test("at most 4,096 read rounds can be pending", async (t) => {
  const raft = createLeader();
  t.strictSame(Array.from({ length: 4_097 }, () => raft.readIndex()).slice(-2), [4_096, undefined]);
});

t.test(
  "uncommitted proposals are limited in size, but a single one may exceed the limit",
  async (t) => {
    const { cluster } = ledByA({ limits: { uncommittedBytes: 100 } });
    const propose = (bytes: number) => cluster.propose("a", "x".repeat(bytes)).kind;
    t.equal(propose(101), "appended");
    cluster.deliver();
    t.strictSame([18, 51, 50].map(propose), ["appended", "dropped", "appended"]);
  },
);

t.test("proposeConfiguration returns unchanged only for identical members", async (t) => {
  const { cluster, raft } = ledByA({ voters: ["a"] });
  for (const [learners, kind] of [
    ["b", "appended"],
    ["b", "unchanged"],
    ["c", "appended"],
  ]) {
    t.equal(raft.proposeConfiguration(makeConfiguration("a", learners)).kind, kind);
    t.equal(raft.isConfigurationSettled, kind === "unchanged");
    cluster.drain("a");
  }
});

t.test("a leader's lease lasts one election timeout", async (t) => {
  for (const [ticks, responses] of [
    [11, 0],
    [12, 1],
  ] as const) {
    const raft = createMember();
    raft.step(c, heartbeat);
    t.equal(
      collectResponses(advance(raft, ticks), { kind: "pre_vote_request", term: 2, lastEntry })
        .length,
      responses,
    );
  }
});

t.test(
  "a rival's pre-vote is rejected only in the same tick, with the same log and a lower id",
  async (t) => {
    for (const [ticks, from, change, isGranted] of [
      [18, a, {}, false],
      [18, c, {}, true],
      [19, a, {}, true],
      [0, a, {}, true],
      [18, a, { term: 3 }, true],
      [18, a, { lastEntry: { index: 2, term: 1 } }, true],
      [18, a, { lastEntry: { index: 1, term: 2 } }, true],
    ] as const) {
      const request = { kind: "pre_vote_request", term: 2, lastEntry, ...change } as const;
      const response = { kind: "pre_vote_response", term: isGranted ? request.term : 1, isGranted };
      t.strictSame(
        collectResponses(advance(createMember(), ticks), request, from),
        isGranted ? [response] : [response, request],
      );
    }
  },
);

t.test("granting a pre-vote delays the node's own campaign by at least one tick", async (t) => {
  for (const [ticks, term, due] of [
    [17, 2, 2],
    [17, 1, 1],
    [5, 2, 13],
  ] as const) {
    const raft = advance(createMember(), ticks);
    raft.step(a, { kind: "pre_vote_request", term, lastEntry });
    t.equal(raft.ticksUntilDue, due);
  }
});

t.test("only each voter's first response to the current pre-vote counts", async (t) => {
  const raft = advance(createMember(), 18);
  raft.step(a, { kind: "vote_response", term: 1, isGranted: true });
  for (const [term, isGranted] of [
    [1, true],
    [3, true],
    [1, false],
    [2, true],
  ] as const)
    raft.step(a, { kind: "pre_vote_response", term, isGranted });
  t.equal(raft.role, "pre_candidate");
  raft.step(c, { kind: "pre_vote_response", term: 1, isGranted: false });
  t.equal(raft.role, "follower");
});

t.test("no vote is granted for a past term or a term with a known leader", async (t) => {
  const raft = createMember();
  raft.step(c, heartbeat);
  for (const term of [0, 1]) {
    t.strictSame(
      collectResponses(raft, { kind: "vote_request", term, lastEntry, isTransfer: false }),
      [{ kind: "vote_response", term: 1, isGranted: false }],
    );
    t.strictSame(collectResponses(raft, { kind: "pre_vote_request", term, lastEntry }), [
      { kind: "pre_vote_response", term: 1, isGranted: false },
    ]);
  }
});

t.test("a new term drops only the acknowledgements that wait for the disk", async (t) => {
  const raft = createMember();
  const append = { kind: "append_request", term: 1, commitIndex: 1 } as const;
  raft.step(a, { ...append, previous: lastEntry, entries: [entry(2)] });
  raft.step(a, { ...append, previous: { index: 7, term: 1 }, entries: [] });
  raft.step(c, { ...heartbeat, term: 2 });
  t.strictSame(
    raft.takeReady()?.sendAfterPersist.map(({ message }) => message.kind),
    ["append_rejected"],
  );
});

t.test("a snapshot outranks an older vote and older configurations on the same disk", async (t) => {
  const storage = storageWith([configurationEntry(1, "abc"), entry(2, 2)]);
  storage.saveNow({ hardState: { term: 1, vote: a, commitIndex: 1 }, entries: [] });
  storage.saveSnapshotNow(
    { index: 2, term: 2, configuration: makeConfiguration("bcd") },
    new Uint8Array(),
  );
  const { term, vote, commitIndex, configuration } = createMember(storage);
  t.strictSame(
    [term, vote, commitIndex, configuration],
    [2, undefined, 2, makeConfiguration("bcd")],
  );
});

t.test("a configuration is forgotten once the next one is applied", async (t) => {
  const raft = createMember(
    storageWith([configurationEntry(1, "abc"), configurationEntry(2, "ab")]),
  );
  raft.takeReady();
  raft.markApplied(1);
  t.strictSame(raft.configurationAt(1).voters, [a, b, c]);
  raft.markApplied(2);
  t.strictSame(raft.configurationAt(1).voters, []);
});

t.test("a leader sends to its members in id order, regardless of when they joined", async (t) => {
  const { cluster, raft } = ledByA({ voters: ["a", "c", "d"], others: ["b"] });
  raft.proposeConfiguration(makeConfiguration("acd", "b"));
  cluster.drain("a");
  cluster.deliver();
  cluster.tick("a");
  cluster.propose("a", "x");
  t.strictSame(
    cluster.take().map(({ to }) => to),
    [b, c, d, b, c, d],
  );
});
