import t from "tap";
import { orderUnnumberedStates } from "../../../src/features/backups/legacy-unnumbered.ts";
import {
  describeFutureDates,
  isMadeAfter,
  orderSnapshots,
  selectUntil,
  toOrderTags,
} from "../../../src/features/backups/order.ts";
import type { RepositorySnapshot } from "../../../src/features/backups/repository-snapshot.ts";

const hourMs = 3_600_000;
const nowMs = 1_000 * hourMs;
const future = 9_000;

type Write = {
  readonly id: string;
  readonly hour: number;
  readonly host?: string;
  /** Version 0.4 writes it. */
  readonly isOld?: boolean;
  readonly parent?: string;
};

/** Makes the backups in this order, and returns them as restic lists them: by date. */
function write(writes: readonly Write[]): readonly RepositorySnapshot[] {
  const all: RepositorySnapshot[] = [];
  for (const [logIndex, { id, hour, host = "data", isOld, parent }] of writes.entries()) {
    const atMs = hour * hourMs;
    const earlier = all.filter((snapshot) => snapshot.host === host);
    const tags = isOld ? {} : toOrderTags(earlier, { atMs, logIndex, isDateSuspect: false });
    all.push({ id, host, atMs, parent, tags: { cluster: "ours", ...tags } });
  }
  return all.sort((a, b) => a.atMs - b.atMs);
}

const idsOf = (backups: readonly { readonly id: string }[]) => backups.map(({ id }) => id);

const histories: Record<string, readonly Write[]> = {
  "a clock that was ahead, and one that was behind": [
    { id: "first", hour: 500 },
    { id: "ahead", hour: future },
    { id: "corrected", hour: 502 },
    { id: "behind", hour: 3 },
  ],
  "a backup of 0.4 from the future, before the upgrade": [
    { id: "ahead", hour: future, isOld: true },
    { id: "upgraded", hour: 502 },
  ],
  "only backups of 0.4, whose parents tell": [
    { id: "first", hour: 500, isOld: true },
    { id: "ahead", hour: future, isOld: true, parent: "first" },
    { id: "corrected", hour: 502, isOld: true, parent: "ahead" },
    { id: "last", hour: 503, isOld: true, parent: "ahead" },
  ],
  "backups of 0.4 without a parent, between a parent and its child": [
    { id: "first", hour: 500, isOld: true },
    { id: "unrelated", hour: 501, isOld: true },
    { id: "child", hour: 502, isOld: true, parent: "first" },
  ],
  "a daemon of 0.4 that writes between upgraded ones": [
    { id: "first", hour: 500, isOld: true },
    { id: "ahead", hour: future, isOld: true },
    { id: "upgraded", hour: 502 },
    { id: "old", hour: 503, isOld: true },
    { id: "upgraded again", hour: 504 },
    { id: "old again", hour: 505, isOld: true },
  ],
  "a claim whose volume has changed its name": [
    { id: "ahead", hour: future, host: "earlier" },
    { id: "recreated", hour: 502, host: "later" },
  ],
};

for (const [name, writes] of Object.entries(histories)) {
  t.test(`backups are listed in the order of their making: ${name}`, async (t) => {
    for (const listedAtMs of [0, nowMs, 2 * future * hourMs])
      t.strictSame(idsOf(orderSnapshots(write(writes), listedAtMs)), idsOf(writes));
  });
}

t.test("log indexes order the backups of one cluster, and dates those of two", async (t) => {
  const early = { cluster: "lost", logIndex: 900, atMs: 1 };
  const late = { logIndex: 5, atMs: 2 };
  t.ok(isMadeAfter(early, { ...late, cluster: "lost" }));
  t.ok(isMadeAfter({ ...late, cluster: "restored" }, early));
});

t.test("a backup that has seen no unnumbered one has no tag for them", async (t) => {
  const tags = toOrderTags([], { atMs: 1, logIndex: 7, isDateSuspect: false });
  t.strictSame(tags, { sequence: "1", index: "7" });
});

t.test("a date in the future is reported", async (t) => {
  const all = write([
    { id: "ahead", hour: future },
    { id: "last", hour: 999 },
  ]);
  t.match(describeFutureDates(orderSnapshots(all, nowMs)), /^backup ahead is dated in the future/);
  t.equal(describeFutureDates(orderSnapshots(all, future * hourMs)), undefined);
});

t.test("a time selects no backup that was made after it", async (t) => {
  const hours = [500, future, 502, 503, 504, 3, 506];
  const all = orderSnapshots(write(hours.map((hour) => ({ id: String(hour), hour }))), nowMs);
  t.strictSame(idsOf(selectUntil(all, 502 * hourMs)), ["500", "502"]);
  t.strictSame(idsOf(selectUntil(all)), hours.map(String));
});

t.test("the log indexes in a few states of 0.4 say which was the last", async (t) => {
  const hours = [...Array.from({ length: 100 }, (_, hour) => hour), future];
  const states = hours.map((hour) => ({ id: String(hour), atMs: hour * hourMs }));
  const findLast = async (indexOfFuture: number | undefined) => {
    let reads = 0;
    const ordered = await orderUnnumberedStates(states, async ({ id }) => {
      reads += 1;
      return id === String(future) ? indexOfFuture : Number(id);
    });
    t.ok(reads <= 8, `${reads} states are read`);
    return ordered.at(-1)?.id;
  };
  t.equal(await findLast(50), "99");
  t.equal(await findLast(100), String(future), "the clock was still ahead at the end");
  t.equal(await findLast(undefined), String(future), "one that cannot be read keeps its place");
});
