import t from "tap";
import type { Entry } from "../../src/raft/index.ts";
import { RaftLog } from "../../src/raft/raft-log.ts";
import { entry, makeConfiguration, storageWith } from "./builders.ts";

const indexesOf = (entries: readonly Entry[]) => entries.map(({ index }) => index);
const snapshotAt = (index: number, term: number) => ({
  meta: { index, term, configuration: makeConfiguration("a") },
  data: new Uint8Array(),
});

/**
 * Creates a log with three durable entries, the first committed, and two unstable ones. Each has a
 * size of 32 bytes, except the third with 42.
 */
function start() {
  const storage = storageWith([entry(1, 1), entry(2, 2), entry(3, 2, new Uint8Array(10))]);
  const log = new RaftLog(storage, { commitIndex: 1, appliedIndex: 0 });
  log.append([entry(4, 3), entry(5, 3)]);
  return { storage, log };
}

t.test("entries spans durable and unstable entries, up to maxBytes but at least one", async (t) => {
  const { log } = start();
  for (const [from, to, maxBytes, expected] of [
    [1, 9, 999, [1, 2, 3, 4, 5]],
    [2, 4, 999, [2, 3, 4]],
    [1, 2, 999, [1, 2]],
    [2, 5, 0, [2]],
    [4, 5, 0, [4]],
    [2, 5, 73, [2]],
    [2, 5, 74, [2, 3]],
    [2, 5, 105, [2, 3]],
    [2, 5, 106, [2, 3, 4]],
  ] as const)
    t.strictSame(indexesOf(log.entries({ from, to, maxBytes })), expected);
});

t.test("operations that violate applied <= committed <= last fail an assertion", async (t) => {
  const { log, storage } = start();
  t.throws(() => new RaftLog(storage, { commitIndex: 4, appliedIndex: 0 }), /within the log/);
  t.throws(
    () => new RaftLog(storage, { commitIndex: 1, appliedIndex: 2 }),
    /only committed entries/,
  );
  t.throws(() => log.append([entry(1)]), /never superseded/);
  t.throws(() => log.append([entry(7)]), /without a gap/);
  t.throws(() => log.commitTo(6), /lost entries/);
  t.throws(() => log.restore(snapshotAt(1, 1)), /moves the log forward/);
  t.throws(() => log.markApplied(1), /returned by takeCommitted/);
  t.strictSame(
    [2, 2, 1].map((index) => log.commitTo(index)),
    [true, false, false],
  );
});

t.test("after compaction, only the term at the snapshot's index is known", async (t) => {
  const { log, storage } = start();
  t.strictSame(log.lastPossibleMatch({ index: 5, term: 0 }), { index: 0, term: 0 });
  const { meta, data } = snapshotAt(2, 2);
  await storage.saveSnapshot(meta, data);
  await storage.compact(2);
  t.strictSame(
    [0, 1, 2, 6].map((index) => log.term(index)),
    [undefined, undefined, 2, undefined],
  );
  t.strictSame(
    [1, 2, 4].map((index) => log.conflictsWith({ index, term: 3 })),
    [false, true, false],
  );
  t.strictSame(log.lastPossibleMatch({ index: 5, term: 2 }), { index: 3, term: 2 });
  t.strictSame(log.lastPossibleMatch({ index: 5, term: 1 }), { index: 1, term: 0 });
});

t.test(
  "a snapshot replaces the log at once, and nothing is applied until the newest is durable",
  async (t) => {
    const { log } = start();
    const [older, newer] = [snapshotAt(7, 4), snapshotAt(9, 4)];
    log.restore(older);
    t.strictSame(
      [log.firstIndex, log.term(3), log.lastEntry, log.hasUnstable],
      [8, undefined, { index: 7, term: 4 }, true],
    );
    log.restore(newer);
    const entries = [entry(10, 4)];
    log.append(entries);
    log.markPersisted({ snapshot: older, entries });
    t.strictSame([log.appliedIndex, log.stableIndex, log.takeCommitted(999)], [7, 9, []]);
    log.markPersisted({ snapshot: newer, entries });
    log.markApplied(3);
    t.strictSame([log.appliedIndex, log.stableIndex, log.hasUnstable], [9, 10, false]);
  },
);

t.test("MemoryLogStorage compacts up to its snapshot and checks both of its bounds", async (t) => {
  const { storage } = start();
  const firstAfter = async (index: number) => {
    await storage.compact(index);
    return storage.firstIndex();
  };
  t.equal(await firstAfter(3), 1);
  const { meta, data } = snapshotAt(2, 2);
  await storage.saveSnapshot(meta, data);
  t.strictSame([await firstAfter(1), await firstAfter(3), await firstAfter(1)], [2, 3, 3]);
  t.strictSame(
    [storage.term(2), indexesOf(storage.entries({ from: 3, to: 9, maxBytes: 999 }))],
    [2, [3]],
  );
  t.throws(() => storage.entries({ from: 2, to: 3, maxBytes: 999 }), /never read/);
  t.throws(() => storage.saveNow({ entries: [entry(2)] }), /never rewritten/);
  t.throws(() => storage.saveNow({ entries: [entry(5)] }), /consecutive/);
});
