// Deliberate bugs that the Raft simulation must detect.

import type { Disk } from "../../src/raft/io/disk.ts";
import type { Raft, RaftOptions } from "../../src/raft/raft.ts";
import { paperRules, type RaftSafetyRules } from "../../src/raft/safety-rules.ts";
import {
  FullBacktrackRaft,
  SingleChangeRaft,
  singleChangeRules,
  TermIgnoringRaft,
} from "./raft-variants.ts";

/** Bugs in the code that drives the core, which a replaced safety rule cannot express. */
export type DriverBug =
  | "acknowledges_before_sync"
  | "votes_before_sync"
  | "requests_votes_before_sync"
  | "forgets_vote"
  | "forgets_term"
  | "writes_hard_state_first"
  | "acknowledges_when_appended"
  | "reads_before_applying"
  | "applies_retries"
  | "snapshots_without_proposals"
  | "snapshots_under_later_index"
  | "snapshots_newest_configuration"
  | "restores_older_snapshot"
  | "reads_local_state";

/** A classic bug, injected through a safety rule, the driver, the core or the disk. */
export type PlantedRaftBug = {
  readonly name: string;
  readonly section: string;
  /** Number of seeds within which it must be found. */
  readonly seeds: number;
  readonly rules?: Partial<RaftSafetyRules>;
  readonly driver?: DriverBug;
  /** A core that mishandles some input. */
  readonly raft?: (options: RaftOptions) => Raft;
  /** Weakens the disk's guarantees, as if the log skipped a step. Forces the file store. */
  readonly disk?: (disk: Disk) => Disk;
};

export const plantedRaftBugs: readonly PlantedRaftBug[] = [
  {
    name: "acknowledges entries before the sync",
    section: "paper figure 2",
    seeds: 500,
    driver: "acknowledges_before_sync",
  },
  {
    name: "votes before the sync",
    section: "paper figure 2",
    seeds: 6_000,
    driver: "votes_before_sync",
  },
  {
    name: "requests votes before its candidacy is durable",
    section: "paper figure 2",
    seeds: 500,
    driver: "requests_votes_before_sync",
  },
  {
    name: "does not persist its vote",
    section: "paper §5.2",
    seeds: 500,
    driver: "forgets_vote",
  },
  {
    name: "does not persist its term",
    section: "paper figure 2",
    seeds: 500,
    driver: "forgets_term",
  },
  {
    name: "persists term, vote and commit index ahead of the entries",
    section: "one group commit",
    seeds: 500,
    driver: "writes_hard_state_first",
  },
  {
    name: "commits an entry of an older term by counting",
    section: "paper §5.4.2, figure 8",
    seeds: 6_000,
    rules: { mayCommit: () => true },
  },
  {
    name: "votes without comparing logs",
    section: "paper §5.4.1",
    seeds: 500,
    rules: { isUpToDate: () => true },
  },
  {
    name: "compares logs by their length alone",
    section: "paper §5.4.1",
    seeds: 1_500,
    rules: { isUpToDate: ({ candidate, own }) => candidate.index >= own.index },
  },
  {
    name: "compares logs by their last term alone",
    section: "paper §5.4.1",
    seeds: 500,
    rules: { isUpToDate: ({ candidate, own }) => candidate.term >= own.term },
  },
  {
    name: "votes twice in a term",
    section: "paper §5.2",
    seeds: 500,
    rules: { isVoteFree: () => true },
  },
  {
    name: "wins with one vote less than a majority",
    section: "paper §5.2",
    seeds: 500,
    rules: {
      quorumSets: ({ voters, votersOutgoing }) =>
        [voters, votersOutgoing]
          .filter(({ length }) => length > 0)
          .map((set) => (set.length > 2 ? set.slice(0, -2) : set)),
    },
  },
  {
    name: "acknowledges its whole log to an append",
    section: "paper §5.3",
    seeds: 500,
    rules: {
      acknowledgedIndex: ({ comparedIndex, lastIndex, isLate }) =>
        isLate ? comparedIndex : lastIndex,
    },
    raft: (options) => new FullBacktrackRaft(options),
  },
  {
    name: "acknowledges its whole log to a late append",
    section: "paper §5.3",
    seeds: 500,
    rules: {
      acknowledgedIndex: ({ comparedIndex, lastIndex, isLate }) =>
        isLate ? lastIndex : comparedIndex,
    },
    raft: (options) => new FullBacktrackRaft(options),
  },
  {
    name: "sends followers a commit index beyond their match index",
    section: "paper §5.3",
    seeds: 500,
    rules: { heartbeatCommitIndex: ({ commitIndex }) => commitIndex },
  },
  {
    name: "truncates although the entries match",
    section: "paper §5.3",
    seeds: 500,
    rules: { newEntries: (entries) => entries },
  },
  {
    name: "accepts appends from an older term",
    section: "paper §5.1",
    seeds: 1_500,
    raft: (options) => new TermIgnoringRaft(options, ["append_request"]),
  },
  {
    name: "counts acknowledgements of an older term",
    section: "paper §5.1",
    seeds: 3_000,
    raft: (options) => new TermIgnoringRaft(options, ["append_accepted"]),
  },
  {
    name: "counts votes of an older election",
    section: "paper §5.2",
    seeds: 1_500,
    raft: (options) => new TermIgnoringRaft(options, ["vote_response"]),
  },
  {
    name: "counts the leader before its own sync",
    section: "dissertation §10.2.1",
    seeds: 500,
    rules: { selfMatchIndex: ({ lastIndex }) => lastIndex },
  },
  {
    name: "decides a joint configuration by the new half alone",
    section: "dissertation §4.3",
    seeds: 1_500,
    rules: { quorumSets: ({ voters }) => [voters] },
  },
  {
    name: "decides a joint configuration by the old half alone",
    section: "dissertation §4.3",
    seeds: 1_500,
    rules: {
      quorumSets: ({ voters, votersOutgoing }) =>
        votersOutgoing.length === 0 ? [voters] : [votersOutgoing],
    },
  },
  {
    name: "counts learners",
    section: "dissertation §4.2.1",
    seeds: 500,
    rules: {
      quorumSets: ({ voters, votersOutgoing, learners }) =>
        votersOutgoing.length === 0
          ? [[...voters, ...learners]]
          : [[...voters, ...learners], votersOutgoing],
    },
  },
  {
    name: "leaves a joint configuration before it is committed",
    section: "dissertation §4.3",
    seeds: 1_500,
    rules: { isConfigurationCommitted: () => true },
  },
  {
    name: "changes single voters before a commit in its own term",
    section: "Ongaro 2015",
    seeds: 20_000,
    rules: { ...singleChangeRules, mayChangeMembers: () => true },
    raft: (options) => new SingleChangeRaft(options),
  },
  {
    name: "serves a read without confirmation by a quorum",
    section: "dissertation §6.4",
    seeds: 1_500,
    rules: { mayServeRead: () => true },
  },
  {
    name: "confirms a read with the previous round",
    section: "dissertation §6.4",
    seeds: 1_500,
    rules: { mayServeRead: ({ context, confirmed }) => context <= confirmed + 1 },
  },
  {
    name: "serves a read before a commit in its own term",
    section: "dissertation §6.4",
    seeds: 500,
    rules: { mayStartRead: () => true },
  },
  {
    name: "serves a read before its index is applied",
    section: "dissertation §6.4",
    seeds: 500,
    driver: "reads_before_applying",
  },
  {
    name: "serves a read from a node's local state",
    section: "dissertation §6.4",
    seeds: 500,
    driver: "reads_local_state",
  },
  {
    name: "acknowledges a write when it is appended, not when it is committed",
    section: "paper §5.3",
    seeds: 500,
    driver: "acknowledges_when_appended",
  },
  {
    name: "applies a retried proposal again",
    section: "dissertation §6.3",
    seeds: 500,
    driver: "applies_retries",
  },
  {
    name: "leaves the applied proposals out of snapshots",
    section: "dissertation §6.3",
    seeds: 500,
    driver: "snapshots_without_proposals",
  },
  {
    name: "takes a snapshot under a later index than its state's",
    section: "paper §7",
    seeds: 500,
    driver: "snapshots_under_later_index",
  },
  {
    name: "takes a snapshot with a later configuration",
    section: "dissertation §5.1",
    seeds: 3_000,
    driver: "snapshots_newest_configuration",
  },
  {
    name: "restores a snapshot over a newer state",
    section: "paper §7",
    seeds: 500,
    driver: "restores_older_snapshot",
  },
  {
    name: "writes the log without waiting for the disk",
    section: "log store",
    seeds: 500,
    disk: (disk) => ({
      ...wrap(disk),
      write: async (descriptor, data, offset) => {
        void disk.write(descriptor, data, offset);
        return data.byteLength;
      },
    }),
  },
  {
    name: "renames a snapshot before its data is durable",
    section: "log store",
    seeds: 500,
    disk: (disk) => ({ ...wrap(disk), sync: async () => undefined }),
  },
  {
    name: "trusts directory entries that a killed process did not sync",
    section: "log store",
    seeds: 6_000,
    disk: (disk) => {
      // Opening the log starts with a directory sync.
      let isOpening = true;
      return {
        ...wrap(disk),
        syncDirectory: async (directory) => {
          if (!isOpening) await disk.syncDirectory(directory);
          isOpening = false;
        },
      };
    },
  },
  {
    name: "reuses segment space without zeroing it",
    section: "log store",
    seeds: 500,
    disk: (disk) => ({
      ...wrap(disk),
      write: async (descriptor, data, offset) =>
        data.every((byte) => byte === 0)
          ? await growOnly(disk, { descriptor, data, offset })
          : await disk.write(descriptor, data, offset),
    }),
  },
  {
    name: "never syncs its directory",
    section: "log store",
    seeds: 500,
    disk: (disk) => ({ ...wrap(disk), syncDirectory: async () => undefined }),
  },
];

/** Writes zeros only if they extend the file. */
async function growOnly(
  disk: Disk,
  write: { readonly descriptor: number; readonly data: Uint8Array; readonly offset: number },
): Promise<number> {
  const { descriptor, data, offset } = write;
  const existingBytes = disk.readNow(descriptor, new Uint8Array(1), offset + data.byteLength - 1);
  return existingBytes === 0 ? await disk.write(descriptor, data, offset) : data.byteLength;
}

/** Safe variants. They must pass, to show that the bugs built on them fail for the right reason. */
export const harmlessVariants: readonly PlantedRaftBug[] = [
  {
    name: "backtracks to the start of the log",
    section: "paper §5.3",
    seeds: 0,
    raft: (options) => new FullBacktrackRaft(options),
  },
  {
    name: "changes single voters after a commit in its own term",
    section: "Ongaro 2015",
    seeds: 0,
    rules: singleChangeRules,
    raft: (options) => new SingleChangeRaft(options),
  },
  {
    name: "changes voters jointly before a commit in its own term",
    section: "Ongaro 2015",
    seeds: 0,
    rules: { mayChangeMembers: () => true },
    raft: (options) => new SingleChangeRaft(options),
  },
];

export function buildSafetyRules(bug: PlantedRaftBug | undefined): RaftSafetyRules {
  return bug?.rules === undefined ? paperRules : { ...paperRules, ...bug.rules };
}

/** Copies a disk's methods into a plain object, so that a bug can override some. */
function wrap(disk: Disk): Disk {
  return {
    lock: (directory) => disk.lock(directory),
    makeDirectory: (directory) => disk.makeDirectory(directory),
    list: (directory) => disk.list(directory),
    sizeOf: (path) => disk.sizeOf(path),
    open: (path, mode) => disk.open(path, mode),
    close: (descriptor) => disk.close(descriptor),
    read: (descriptor, target, offset) => disk.read(descriptor, target, offset),
    readNow: (descriptor, target, offset) => disk.readNow(descriptor, target, offset),
    write: (descriptor, data, offset) => disk.write(descriptor, data, offset),
    sync: (descriptor) => disk.sync(descriptor),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    syncDirectory: (directory) => disk.syncDirectory(directory),
    randomBytes: (count) => disk.randomBytes(count),
  };
}
