import {
  appendFileSync,
  existsSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { ClusterEvent } from "../../../src/features/events/index.ts";
import { EventJournal, openEventJournal } from "../../../src/features/events/io/event-journal.ts";
import {
  defaultJournalLimits,
  type JournalLimits,
} from "../../../src/features/events/journal-limits.ts";
import { type Clock, nodeId, silentLogger } from "../../../src/lib/index.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { trustClock } from "../../trusted-clock.ts";

const self = nodeId("n1");
const { signal } = new AbortController();

function committed(index: number, changes: Partial<ClusterEvent> = {}): ClusterEvent {
  return {
    by: "log",
    sequence: 0,
    index,
    timeMs: 1_000 + index,
    type: "Normal",
    reason: "Placed",
    object: { kind: "task", namespace: "shop", service: "web", name: "web.1", id: "a" },
    message: "x".repeat(50),
    ...changes,
  };
}

const observed = {
  reason: "Unhealthy",
  object: { kind: "task", name: "web.1" },
  message: "no",
} as const;

function clockAt(nowMs: number): Clock {
  return { ...systemClock, now: () => nowMs };
}

async function open(
  directory: string,
  {
    limits = {},
    nowMs = 2_000,
    trustedMs = nowMs,
  }: { limits?: Partial<JournalLimits>; nowMs?: number; trustedMs?: number } = {},
): Promise<EventJournal> {
  return await openEventJournal({
    directory,
    self,
    clock: clockAt(nowMs),
    expiryClock: trustClock(clockAt(trustedMs)),
    logger: silentLogger,
    limits: { ...defaultJournalLimits, ...limits },
  });
}

/** Sorted by time. */
async function all(journal: EventJournal, sinceMs = 0): Promise<ClusterEvent[]> {
  const found = await Array.fromAsync(journal.read(sinceMs, { signal }));
  return found.sort((a, b) => a.timeMs - b.timeMs);
}

const filesOf = (directory: string) => readdirSync(directory).sort();

t.test("an event that arrives during shutdown is stored, and leaves no file open", async (t) => {
  const directory = t.testdir();
  const journal = await open(directory);
  await journal[Symbol.asyncDispose]();
  journal.record([committed(1)]);
  t.equal((await all(journal)).length, 1);
  const openPaths = readdirSync("/proc/self/fd")
    .map((descriptor) => `/proc/self/fd/${descriptor}`)
    .flatMap((link) => (existsSync(link) ? readlinkSync(link) : []));
  t.strictSame(
    openPaths.filter((path) => path.startsWith(directory)),
    [],
  );
});

t.test("events survive a restart, and sequence numbers continue", async (t) => {
  const directory = t.testdir();
  {
    await using journal = await open(directory);
    journal.record([committed(5), committed(5, { sequence: 1 })]);
    journal.observe([observed], { index: 5 });
    journal.mark(9);
  }
  await using journal = await open(directory, { nowMs: 1_500 });
  t.equal(journal.lastIndex, 9);
  const before = await all(journal);
  t.strictSame(
    before.map(({ by, index, sequence }) => [by, index, sequence]),
    [
      ["log", 5, 0],
      ["log", 5, 1],
      ["n1", 5, 2_000],
    ],
  );
  t.strictSame(before[0], committed(5));
  journal.observe([observed], { index: 9 });
  t.equal(journal.head.get(), 2_001, "even though the clock went back");
  t.equal((await all(journal)).length, 4);
});

t.test("a torn last line is truncated, and later writes are intact", async (t) => {
  const directory = t.testdir();
  {
    await using journal = await open(directory);
    journal.record([committed(1), committed(2), committed(3)]);
  }
  const file = join(directory, filesOf(directory)[0] ?? "");
  const whole = readFileSync(file);
  for (const lost of [1, 20, 150]) {
    writeFileSync(file, whole);
    truncateSync(file, whole.byteLength - lost);
    await using journal = await open(directory);
    t.equal(journal.lastIndex, 2, `${lost} bytes lost`);
    journal.record([committed(3)]);
    t.strictSame(
      (await all(journal)).map(({ index }) => index),
      [1, 2, 3],
    );
  }
});

t.test("corruption loses only the affected lines", async (t) => {
  const directory = t.testdir();
  {
    await using journal = await open(directory);
    journal.record([committed(1), committed(2), committed(3)]);
  }
  const file = join(directory, filesOf(directory)[0] ?? "");
  const lines = readFileSync(file, "utf8").split("\n");
  lines[1] = lines[1]?.replace("web.1", "web.9") ?? "";
  writeFileSync(file, lines.join("\n"));
  appendFileSync(file, "rubbish\n");
  await using journal = await open(directory);
  t.strictSame(
    (await all(journal)).map(({ index }) => index),
    [1, 3],
  );
});

t.test("the journal is bounded in files, in events and in age", async (t) => {
  const cases = [
    { name: "files", limits: { fileBytes: 2_000, maxFiles: 3 } },
    { name: "events", limits: { fileBytes: 2_000, maxEvents: 20 } },
  ];
  for (const { name, limits } of cases) {
    const directory = t.testdir({ [name]: {} });
    const path = join(directory, name);
    await using journal = await open(path, { limits });
    for (let index = 1; index <= 100; index += 1) {
      journal.record([committed(index)]);
      await journal.flushed();
    }
    const kept = (await all(journal)).map(({ index }) => index);
    t.equal(kept.at(-1), 100, name);
    t.ok(kept.length >= 5 && kept.length <= 40, `${name}: ${kept.length} kept`);
    t.ok(filesOf(path).length <= 4, `${name}: ${filesOf(path).length} files`);
    t.equal(kept[0], 101 - kept.length, "the newest events are kept, without gaps");
  }
  const directory = t.testdir({ age: {} });
  const path = join(directory, "age");
  const limits = { fileBytes: 500, retentionMs: 86_400_000 };
  {
    await using journal = await open(path, { limits });
    for (let index = 1; index <= 10; index += 1) {
      journal.record([committed(index)]);
      await journal.flushed();
    }
    t.equal((await all(journal)).length, 10);
  }
  await using young = await open(path, { limits, nowMs: 86_400_000 });
  t.equal((await all(young)).length, 10, "events within retention are kept");
  await using jumped = await open(path, { limits, nowMs: 60 * 86_400_000, trustedMs: 2_000 });
  t.equal((await all(jumped)).length, 10, "a jump of the clock deletes none");
  await using later = await open(path, { limits, nowMs: 86_400_000 + 5_000 });
  t.ok((await all(later)).length < 5, "older files are deleted");
  t.equal(later.lastIndex, 10, "the last Raft index is still known");
});

t.test("a gap from a snapshot survives a restart", async (t) => {
  const directory = t.testdir();
  {
    await using journal = await open(directory, { limits: { fileBytes: 400 } });
    journal.skipTo(50);
    journal.skipTo(40);
    journal.record([committed(51), committed(52), committed(53), committed(54)]);
    await journal.flushed();
    journal.record([committed(55)]);
  }
  await using journal = await open(directory);
  t.strictSame(journal.gaps, [{ from: 1, to: 50, atMs: 2_000 }]);
  t.equal(journal.lastIndex, 55);
});

t.test("opening and reading touch only the files that they need", async (t) => {
  const directory = t.testdir();
  {
    // The last event must not fill its file, or the newest file would be empty.
    await using journal = await open(directory, { limits: { fileBytes: 1_100 } });
    journal.observe([observed], { index: 1 });
    for (let index = 1; index <= 30; index += 1) {
      journal.record([committed(index)]);
      await journal.flushed();
    }
    let calls = 0;
    const isEnough = () => {
      calls += 1;
      return true;
    };
    const found = await Array.fromAsync(journal.read(0, { isEnough, signal }));
    t.equal(calls, 1);
    t.equal(found.at(-1)?.index, 30);
    t.ok(found.length < 10);
  }
  const files = filesOf(directory);
  t.ok(files.length > 4);
  // Corrupt the older files, which opening must not read.
  for (const name of files.slice(0, -1)) {
    const path = join(directory, name);
    writeFileSync(path, readFileSync(path, "utf8").replaceAll("web.1", "web.9"));
  }
  const warnings: unknown[] = [];
  const logger = { ...silentLogger, warn: (fields: unknown) => warnings.push(fields) };
  const options = {
    directory,
    self,
    clock: clockAt(2_000),
    expiryClock: trustClock(clockAt(2_000)),
    logger,
  };
  await using journal = await openEventJournal(options);
  t.strictSame(warnings, []);
  t.equal(journal.lastIndex, 30);
  t.equal(journal.head.get(), 2_000);
  rmSync(join(directory, files[0] ?? ""));
  t.ok((await all(journal)).length < 10, "a deleted file causes no error");
});

t.test("recent events come from memory, and older ones need a read", async (t) => {
  const directory = t.testdir();
  {
    await using before = await open(directory);
    before.observe([observed], { index: 1 });
  }
  await using journal = await open(directory, { limits: { recentEvents: 4 } });
  const first = journal.head.get();
  t.equal(
    journal.observedAfter(first - 1),
    undefined,
    "events from before the restart are not cached",
  );
  t.strictSame(journal.observedAfter(first), []);
  journal.observe([observed, observed], { index: 1 });
  journal.record([committed(1)]);
  t.equal(journal.observedAfter(first)?.length, 2);
  t.equal(journal.after(0)?.length, 3);
  t.equal(journal.after(3)?.length, 0);
  for (let i = 0; i < 20; i += 1) journal.observe([observed], { index: 1 });
  t.equal(journal.after(0), undefined);
  t.equal(journal.observedAfter(first), undefined);
  t.equal(journal.observedAfter(journal.head.get() - 2)?.length, 2);
});

t.test("events that overflow the write queue are counted and reported", async (t) => {
  const directory = t.testdir();
  await using journal = await open(directory, { limits: { maxQueuedBytes: 2_000 } });
  const events = Array.from({ length: 100 }, (_, i) => committed(i + 1));
  journal.record(events);
  await journal.flushed();
  const kept = await all(journal);
  t.ok(kept.length < 20);
  const lost = kept.find(({ reason }) => reason === "EventsLost");
  t.equal(
    lost?.message,
    `${events.length - (kept.length - 1)} events could not be written and were dropped. Check the disk of the node's data directory.`,
  );
});

t.test("a disk error does not throw", async (t) => {
  const directory = t.testdir({ events: {} });
  const journal = await open(join(directory, "events"));
  const blocked = new EventJournal({
    directory: join(directory, "nowhere"),
    self,
    clock: systemClock,
    expiryClock: trustClock(systemClock),
    logger: silentLogger,
  });
  blocked.observe([observed], { index: 1 });
  await blocked.flushed();
  t.equal(blocked.after(0)?.length, 1, "the event is still in memory");
  await blocked[Symbol.asyncDispose]();
  await journal[Symbol.asyncDispose]();
});
