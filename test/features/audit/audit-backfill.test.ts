import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import t, { type Test } from "tap";
import { auditLimits } from "../../../src/features/audit/index.ts";
import { AuditBackfill } from "../../../src/features/audit/io/audit-backfill.ts";
import { queryAuditLog } from "../../../src/features/audit/io/audit-view.ts";
import type { ClusterEvent } from "../../../src/features/events/index.ts";
import {
  type EventJournal,
  openEventJournal,
} from "../../../src/features/events/io/event-journal.ts";
import { Cell, silentLogger as logger, nodeId } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import type { MemberStatus, Observations } from "../../../src/model/state/index.ts";
import { createMemoryNetwork } from "../../../src/transport/index.ts";
import { clusterOf } from "../../builders.ts";
import { trustClock } from "../../trusted-clock.ts";

const { signal } = new AbortController();
const dayMs = 86_400_000;
const startMs = Date.now() - 1_000;
/** Small files, so that the journal rotates often. */
const limits = { ...auditLimits, fileBytes: 1_000 };

function records(from: number, to: number, timeMs = startMs): ClusterEvent[] {
  return Array.from({ length: to - from + 1 }, (_, at) => ({
    ...{ by: "log", sequence: 0, index: from + at, timeMs: timeMs + from + at, type: "Normal" },
    ...{ reason: "up", object: { kind: "cluster", name: "cluster" }, message: "" },
  }));
}

async function write(journal: EventJournal, batch: readonly ClusterEvent[]): Promise<void> {
  for (const record of batch) {
    journal.record([record]);
    await journal.flushed();
  }
}

async function viewOf(journal: EventJournal, limit = 1_000) {
  const query = { object: "", action: "", by: "", limit };
  const request = { params: {}, query, body: undefined, author: "local", signal };
  const { records: found, isWhole } = await queryAuditLog(journal, request);
  return { isWhole, indexes: found.map(({ index }) => index) };
}

const indexes = (from: number, to: number) => records(from, to).map(({ index }) => index);

/** n1 has entries 1 to 30, n2 those from 21, and n3 joined by a snapshot at 50. */
async function cluster(t: Test) {
  const directory = t.testdir();
  const hub = createMemoryNetwork();
  const names = ["n1", "n2", "n3"];
  const statuses = new Map(
    names.map((name) => [nodeId(name), { status: "alive" as MemberStatus, sinceMs: 0 }]),
  );
  const observations = new Cell<Observations>({ members: statuses, reports: new Map() });
  const open = async (name: string) => {
    const options = { directory: join(directory, name), self: nodeId(name) };
    const journal = await openEventJournal({
      ...options,
      limits,
      clock: systemClock,
      expiryClock: trustClock(systemClock),
      logger,
    });
    t.teardown(() => journal[Symbol.asyncDispose]());
    return journal;
  };
  const start = async (name: string, snapshotIndex: number, index: number) => {
    const [self, journal] = [nodeId(name), await open(name)];
    journal.skipTo(snapshotIndex);
    await write(journal, records(snapshotIndex + 1, index));
    const state = new Cell({ ...clusterOf(...names), index });
    const deps = { self, journal, state, observations, logger, signal };
    return {
      journal,
      gaps: new AuditBackfill({
        ...deps,
        clock: systemClock,
        network: hub.join(self),
        voters: () => [],
      }),
    };
  };
  await Promise.all([start("n1", 0, 30), start("n2", 20, 60)]);
  const setStatus = (name: string, status: MemberStatus) =>
    statuses.set(nodeId(name), { status, sinceMs: 0 });
  return { n3: await start("n3", 50, 60), open, setStatus };
}

t.test("a node that joins later backfills the audit log from several peers", async (t) => {
  const { n3, open } = await cluster(t);
  t.strictSame(await viewOf(n3.journal), { isWhole: false, indexes: indexes(51, 60) });
  await n3.gaps.fill();
  await n3.journal[Symbol.asyncDispose]();
  const restarted = await open("n3");
  t.strictSame(await viewOf(restarted), { isWhole: true, indexes: indexes(1, 60) });
  t.strictSame(
    (await viewOf(restarted, 3)).indexes,
    [58, 59, 60],
    "the newest records are found although the newest files hold the oldest",
  );
});

t.test(
  "a gap stays open while a possible source is unreachable, and a retry adds no duplicates",
  async (t) => {
    const { n3, setStatus } = await cluster(t);
    setStatus("n1", "failed");
    await t.rejects(n3.gaps.fill(), /unreachable nodes: n1/);
    t.strictSame(await viewOf(n3.journal), { isWhole: false, indexes: indexes(21, 60) });
    setStatus("n1", "alive");
    await n3.gaps.fill();
    t.equal((await Array.fromAsync(n3.journal.read(0, { signal }))).length, 60);
  },
);

t.test("records are kept for a year, within the size limit", async (t) => {
  t.equal(auditLimits.fileBytes * auditLimits.maxFiles, 64 * 2 ** 20);
  const directory = t.testdir();
  const small = { ...limits, maxFiles: 4 };
  const options = {
    directory,
    self: nodeId("n1"),
    limits: small,
    clock: systemClock,
    expiryClock: trustClock(systemClock),
    logger,
  };
  await using journal = await openEventJournal(options);
  await write(journal, [
    ...records(1, 7, startMs - 367 * dayMs),
    ...records(8, 14, startMs - 365 * dayMs),
  ]);
  const { indexes: kept } = await viewOf(journal);
  t.ok(!kept.includes(1) && indexes(8, 14).every((each) => kept.includes(each)), kept.join());
  await write(journal, records(15, 100));
  const sizes = readdirSync(directory).map((name) => statSync(join(directory, name)).size);
  t.ok(sizes.length <= 4 && sizes.every((size) => size < 1_300), sizes.join());
  t.equal((await viewOf(journal)).indexes.at(-1), 100);
});
