import type { SourceEdit } from "../planted-source.ts";

/** A deliberate bug in the Raft runner, which proves that the simulation can detect it. */
export type PlantedRunnerBug = SourceEdit & {
  readonly name: string;
  /** The area that it breaks. */
  readonly section: string;
  /** Number of seeds within which it must be found. */
  readonly seeds: number;
};

type Draft = Omit<PlantedRunnerBug, "section">;

const runner = "raft/runner/raft-runner.ts";
const transfer = "raft/runner/snapshot-transfer.ts";
const reads = "raft/runner/read-rounds.ts";

const whenWritten = `this.#enqueueWrite(write, () => {
      if (this.#stop.signal.aborted) return;
      if (snapshot !== undefined) this.#restore(snapshot);
      this.#raft.markPersisted();
      this.#send(sendAfterPersist);`;

const writes: readonly Draft[] = [
  {
    name: "acknowledges before the write",
    seeds: 30,
    file: runner,
    find: "const { snapshot, hardState, entries } = persist;",
    replace: `const { snapshot, hardState, entries } = persist;
    const isEarly = (kind: string) => kind === "append_accepted";
    this.#send(sendAfterPersist.filter(({ message }) => isEarly(message.kind)));`,
  },
  {
    name: "votes before the write",
    seeds: 30,
    file: runner,
    find: "const { snapshot, hardState, entries } = persist;",
    replace: `const { snapshot, hardState, entries } = persist;
    const isEarly = (kind: string) => kind === "vote_response";
    this.#send(sendAfterPersist.filter(({ message }) => isEarly(message.kind)));`,
  },
  {
    name: "requests votes before the write",
    seeds: 30,
    file: runner,
    find: "const { snapshot, hardState, entries } = persist;",
    replace: `const { snapshot, hardState, entries } = persist;
    const isEarly = (kind: string) => kind === "vote_request";
    this.#send(sendAfterPersist.filter(({ message }) => isEarly(message.kind)));`,
  },
  {
    name: "reports a write to the core before it is durable",
    seeds: 30,
    file: runner,
    find: whenWritten,
    replace: `this.#raft.markPersisted();
    this.#enqueueWrite(write, () => {
      if (this.#stop.signal.aborted) return;
      if (snapshot !== undefined) this.#restore(snapshot);
      this.#send(sendAfterPersist);`,
  },
  {
    name: "writes the entries before the snapshot that they follow",
    seeds: 150,
    file: runner,
    find: `      if (snapshot !== undefined) await storage.saveSnapshot(snapshot.meta, snapshot.data);
      if (hardState !== undefined) await storage.save({ hardState, entries });
      else if (entries.length > 0) await storage.save({ entries });`,
    replace: `      if (hardState !== undefined) await storage.save({ hardState, entries });
      else if (entries.length > 0) await storage.save({ entries });
      if (snapshot !== undefined) await storage.saveSnapshot(snapshot.meta, snapshot.data);`,
  },
  {
    name: "leaves term and vote out of a write with entries",
    seeds: 30,
    file: runner,
    find: "if (hardState !== undefined) await storage.save({ hardState, entries });\n      else if (entries.length > 0) await storage.save({ entries });",
    replace:
      "if (entries.length > 0) await storage.save({ entries });\n      else if (hardState !== undefined) await storage.save({ hardState, entries });",
  },
  {
    name: "leaves term and vote out of a write with a snapshot",
    seeds: 150,
    file: runner,
    find: "if (hardState !== undefined) await storage.save({ hardState, entries });",
    replace:
      "if (hardState !== undefined && snapshot === undefined) await storage.save({ hardState, entries });",
  },
  {
    name: "runs writes concurrently",
    seeds: 30,
    file: runner,
    find: "this.#writes = this.#writes.then(async () => {",
    replace: "this.#writes = Promise.resolve().then(async () => {",
  },
];

const snapshots: readonly Draft[] = [
  {
    name: "records the newest configuration in its snapshot",
    seeds: 30,
    file: runner,
    find: "const configuration = this.#raft.configurationAt(appliedIndex);",
    replace: "const { configuration } = this.#raft;",
  },
  {
    name: "records the commit index in its snapshot",
    seeds: 30,
    file: runner,
    find: "const { appliedIndex } = this.#raft;\n    const term",
    replace: "const { commitIndex: appliedIndex } = this.#raft;\n    const term",
  },
  {
    name: "leaves the table of proposals out of its snapshot",
    seeds: 30,
    file: runner,
    find: "const proposals = this.#applied.encode(",
    replace: "const proposals = new AppliedProposals().encode(",
  },
  {
    name: "retains no entries before its snapshot",
    seeds: 30,
    file: runner,
    find: "const defaultIndex = Math.max(0, index - retainedEntries);",
    replace: "const defaultIndex = index;",
  },
  {
    name: "never compacts",
    seeds: 30,
    file: runner,
    find: "await storage.compact(this.#compactableIndex(meta.index, policy));",
    replace: "",
  },
  {
    name: "takes no second snapshot",
    seeds: 30,
    file: runner,
    find: "this.#enqueueWrite(async () => {\n      this.#isSnapshotting = false;",
    replace: "this.#enqueueWrite(async () => {",
  },
];

const files: readonly Draft[] = [
  {
    name: "keeps only the newest snapshot",
    seeds: 30,
    file: "raft/io/file-log-storage.ts",
    find: "const keptSnapshots = 2;",
    replace: "const keptSnapshots = 1;",
  },
  {
    name: "forgets the old vote when it drops segments",
    seeds: 1_500,
    file: "raft/io/log-state.ts",
    find: 'const records: LogRecord[] = [{ kind: "hard_state", hardState }];',
    replace:
      'const records: LogRecord[] = [{ kind: "hard_state", hardState: { ...hardState, vote: undefined } }];',
  },
  {
    name: "treats every snapshot record as replacing the log",
    seeds: 150,
    file: "raft/io/log-state.ts",
    find: 'records.push({ kind: "snapshot", id: snapshotId, replacesLog: false });',
    replace: 'records.push({ kind: "snapshot", id: snapshotId, replacesLog: true });',
  },
];

const restoring: readonly Draft[] = [
  {
    name: "does not restore the snapshot that it wrote",
    seeds: 30,
    file: runner,
    find: "if (snapshot !== undefined) this.#restore(snapshot);",
    replace: "",
  },
  {
    name: "restores a snapshot before it is written",
    seeds: 30,
    file: runner,
    find: whenWritten,
    replace: `if (snapshot !== undefined) this.#restore(snapshot);
    this.#enqueueWrite(write, () => {
      if (this.#stop.signal.aborted) return;
      this.#raft.markPersisted();
      this.#send(sendAfterPersist);`,
  },
  {
    name: "does not resolve the proposals that a snapshot contains",
    seeds: 30,
    file: runner,
    find: "for (const id of this.#proposals.ids()) {",
    replace: "for (const id of this.#proposals.ids().slice(0, 0)) {",
  },
  {
    name: "starts without the table of proposals",
    seeds: 30,
    file: runner,
    find: "stateMachine.restore(applied.restore(snapshot.data), snapshot.meta.index);",
    replace:
      "stateMachine.restore(new AppliedProposals().restore(snapshot.data), snapshot.meta.index);",
  },
  {
    name: "waits forever for a snapshot that cannot be fetched",
    seeds: 400,
    file: "raft/followers/follow-loop.ts",
    find: "onFailed: (error) => this.#fetched?.reject(error),",
    replace: "onFailed: () => undefined,",
  },
  {
    name: "keeps offering an outdated snapshot",
    seeds: 400,
    file: transfer,
    find: "if (index === log.newest?.index) return await pending;",
    replace: "if (index !== undefined) return await pending;",
  },
  {
    name: "serves a chunk of the wrong snapshot",
    seeds: 400,
    file: transfer,
    find: "if (snapshot?.meta.index !== id.index || snapshot.meta.term !== id.term) {",
    replace: "if (snapshot === undefined) {",
  },
  {
    name: "resumes a transfer with a different snapshot",
    seeds: 2_000,
    file: transfer,
    find: `current.offer.meta.index === offer.meta.index &&
      current.offer.meta.term === offer.meta.term &&
      current.offer.bytes === offer.bytes;`,
    replace: "true;",
  },
];

const clients: readonly Draft[] = [
  {
    name: "applies a retried proposal again",
    seeds: 30,
    file: runner,
    find: "if (this.#applied.indexOf(id) === undefined) {",
    replace: "if (id.length > 0) {",
  },
  {
    name: "resolves a proposal when it is appended",
    seeds: 30,
    file: "raft/runner/pending-proposals.ts",
    find: 'if (result.kind === "dropped") this.#retry(batch);',
    replace: `if (result.kind === "dropped") this.#retry(batch);
    else for (const { id } of batch) this.markApplied(id, result.lastIndex);`,
  },
  {
    name: "leaves proposals pending when it stops",
    seeds: 30,
    file: runner,
    find: "    this.#proposals.failAll(error);\n",
    replace: "",
  },
  {
    name: "leaves reads pending when it stops",
    seeds: 150,
    file: runner,
    find: "    this.#reads.failAll(error);\n",
    replace: "",
  },
  {
    name: "confirms reads before they are applied",
    seeds: 30,
    file: reads,
    find: "if (!waiter.isRemote && applied < index) continue;",
    replace: "",
  },
  {
    name: "serves forwarded reads without confirmation by a quorum",
    seeds: 30,
    file: reads,
    find: "else this.#add({ isRemote: true, resolve: respond, reject: () => respond(null) });",
    replace: "else respond(this.#options.appliedIndex());",
  },
  {
    name: "resolves a membership change that is still in progress",
    seeds: 30,
    file: runner,
    find: "      status.isSettled &&\n      isSameSet(status.voters",
    replace: "      isSameSet(status.voters",
  },
];

function inSection(section: string, drafts: readonly Draft[]): readonly PlantedRunnerBug[] {
  return drafts.map((draft) => ({ ...draft, section }));
}

export const plantedRunnerBugs: readonly PlantedRunnerBug[] = [
  ...inSection("writes", writes),
  ...inSection("local snapshots", snapshots),
  ...inSection("log files", files),
  ...inSection("received snapshots", restoring),
  ...inSection("clients", clients),
];
