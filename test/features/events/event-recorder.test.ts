import { mkdirSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import type { ObservedMember } from "../../../src/features/events/index.ts";
import { openEventJournal } from "../../../src/features/events/io/event-journal.ts";
import { EventRecorder } from "../../../src/features/events/io/event-recorder.ts";
import { Cell, type NodeId, nodeId, silentLogger } from "../../../src/lib/index.ts";
import {
  ClusterStore,
  type Command,
  encodeCommand,
  type LogStatus,
  type TaskStatus,
} from "../../../src/model/state/index.ts";
import type { Explanations } from "../../../src/scheduler/index.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { bootstrap, clusterNode, serviceSpec } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";
import { trustClock } from "../../trusted-clock.ts";

const [n1, n2] = [nodeId("n1"), nodeId("n2")];
const { signal } = new AbortController();

const commands: readonly Command[] = [
  bootstrap,
  { kind: "put_services", specs: [serviceSpec()], nowMs: 2_000 },
  { kind: "set_eligibility", nodeId: n1, eligibility: "drain" },
];

const log = commands.map((command, i) => ({
  index: i + 1,
  // The first entry has no timestamp, as in older logs.
  data: encodeCommand(command, i === 0 ? undefined : 1_000 * (i + 1)),
}));

/** Starts the store, journal and recorder of one daemon run. */
async function startRecorder(t: Test, directory: string, clock = new VirtualClock()) {
  const journal = await openEventJournal({
    directory,
    self: n1,
    clock,
    expiryClock: trustClock(clock),
    logger: silentLogger,
  });
  t.teardown(() => journal[Symbol.asyncDispose]());
  const store = new ClusterStore();
  const name = "n1";
  const recorder = new EventRecorder({
    self: n1,
    name,
    version: "1",
    journal,
    state: store.state,
    clock,
  });
  store.setObservers(recorder);
  const storedReasons = async () => {
    const events = await Array.fromAsync(journal.read(0, { signal }));
    return events.map(({ reason }) => reason);
  };
  return { store, journal, recorder, storedReasons, clock };
}

const committedReasons = [
  "ClusterCreated",
  "NodeJoined",
  "ReleaseStarted",
  "ServiceCreated",
  "NodeDraining",
  "NodeDrained",
];

t.test("replaying the Raft log after a restart records no duplicates", async (t) => {
  const directory = t.testdir();
  const first = await startRecorder(t, directory);
  for (const entry of log) first.store.apply(entry);
  t.strictSame(await first.storedReasons(), committedReasons);
  const times = (first.journal.after(0) ?? []).map(({ timeMs }) => timeMs);
  t.strictSame(
    times.slice(2),
    [2_000, 2_000, 3_000, 3_000],
    "events have the proposer's timestamps",
  );
  const second = await startRecorder(t, directory);
  for (const entry of log) second.store.apply(entry);
  t.strictSame(await second.storedReasons(), committedReasons);
  t.strictSame(second.journal.gaps, []);
});

t.test("restoring a local snapshot leaves no gap, and a peer's snapshot records one", async (t) => {
  const directory = t.testdir({ own: {}, other: {} });
  const own = await startRecorder(t, join(directory, "own"));
  for (const entry of log.slice(0, 2)) own.store.apply(entry);
  // An entry without events, so that only the snapshot records the applied index.
  own.store.apply({ index: 3, data: encodeCommand(commands[1] as Command, 2_500) });
  const snapshot = own.store.snapshot();
  const later = log.slice(2).map(({ data }) => ({ index: 4, data }));
  await own.journal.flushed();
  const again = await startRecorder(t, join(directory, "own"));
  again.store.restore(snapshot, 3);
  for (const entry of later) again.store.apply(entry);
  t.strictSame(await again.storedReasons(), committedReasons);
  t.strictSame(again.journal.gaps, []);
  const other = await startRecorder(t, join(directory, "other"));
  other.store.restore(snapshot, 3);
  for (const entry of later) other.store.apply(entry);
  t.strictSame(await other.storedReasons(), ["NodeDraining", "NodeDrained"]);
  matchWhole(t, other.journal.gaps, [{ from: 1, to: 3 }]);
});

t.test("leader changes and a sustained quorum loss are recorded", async (t) => {
  const directory = t.testdir();
  mkdirSync(directory, { recursive: true });
  const { recorder, storedReasons, clock } = await startRecorder(t, directory);
  const status = { term: 1, commitIndex: 0, appliedIndex: 0, voters: [n1, n2], learners: [] };
  const statuses = new Cell<readonly TaskStatus[]>([]);
  const members = new Cell<ReadonlyMap<NodeId, ObservedMember>>(
    new Map([[n2, { status: "alive", incarnation: 1 }]]),
  );
  const log = new Cell<LogStatus>({ ...status, leader: n2, hasQuorum: true });
  const explanations = new Cell<Explanations>(new Map());
  const stop = recorder.watch({ statuses, members, log, explanations });
  t.strictSame(await storedReasons(), ["DaemonStarted"], "the existing leader is not an event");
  log.set({ ...status, leader: undefined, hasQuorum: false });
  await clock.advance(2_000);
  log.set({ ...status, term: 2, leader: n1, hasQuorum: true });
  await clock.advance(60_000);
  t.strictSame(
    (await storedReasons()).slice(1),
    ["LeaderChanged"],
    "a brief election is not a quorum loss",
  );
  log.set({ ...status, term: 2, leader: undefined, hasQuorum: false });
  await clock.advance(4_000);
  log.set({ ...status, term: 2, leader: n1, hasQuorum: true });
  await clock.advance(60_000);
  t.strictSame((await storedReasons()).slice(2), ["QuorumLost", "QuorumRegained"]);
  stop();
  log.set({ ...status, term: 3, leader: n2, hasQuorum: true });
  t.equal((await storedReasons()).length, 4, "nothing is recorded after stopping");
});

t.test("membership events are recorded only by voters and by nodes without a quorum", async (t) => {
  for (const { name, voters, hasQuorum, isElection, expected } of [
    { name: "voter", voters: [n1], hasQuorum: true, expected: 1 },
    { name: "follower", voters: [n2], hasQuorum: true, expected: 0 },
    { name: "alone", voters: [n2], hasQuorum: false, expected: 1 },
    { name: "election", voters: [n2], hasQuorum: false, isElection: true, expected: 0 },
  ]) {
    const directory = join(t.testdir({ [name]: {} }), name);
    const { store, recorder, storedReasons, clock } = await startRecorder(t, directory);
    store.apply({ index: 1, data: encodeCommand(commands[0] as Command) });
    const token = { id: "t", role: "node", secretHash: "0".repeat(64), expiresAtMs: 9e9 } as const;
    store.apply({
      index: 2,
      data: encodeCommand({ kind: "put_token", token: { ...token, createdAtMs: 0 } }),
    });
    store.apply({
      index: 3,
      data: encodeCommand({ kind: "admit_node", node: clusterNode("n2"), tokenId: "t", nowMs: 1 }),
    });
    const status = { leader: n2, term: 1, commitIndex: 0, appliedIndex: 0, learners: [] };
    const members = new Cell<ReadonlyMap<NodeId, ObservedMember>>(
      new Map([[n2, { status: "alive", incarnation: 1 }]]),
    );
    const log = new Cell<LogStatus>({ ...status, voters, hasQuorum });
    const stop = recorder.watch({
      statuses: new Cell<readonly TaskStatus[]>([]),
      members,
      log,
      explanations: new Cell<Explanations>(new Map()),
    });
    members.set(new Map([[n2, { status: "failed", incarnation: 1 }]]));
    if (isElection) log.set({ ...log.get(), hasQuorum: true });
    await clock.advance(60_000);
    const failed = (await storedReasons()).filter((reason) => reason === "NodeFailed");
    t.equal(failed.length, expected, name);
    stop();
  }
});
