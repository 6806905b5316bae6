import t from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { expiredClusterSnapshots } from "../../../src/automation/cluster-backup/retention.ts";
import { clusterHost, stateTags } from "../../../src/features/backups/cluster-snapshots.ts";
import { planExpiry } from "../../../src/features/backups/retention.ts";
import { toSnapshotLabels } from "../../../src/features/backups/volume-snapshot.ts";
import {
  describeShorterKeep,
  keepLiteral,
  parseKeep,
} from "../../../src/model/spec/storage/backup-keep.ts";
import { dropAlertMs, nextDrop } from "../../../src/model/state/backups/size-drop.ts";
import { spec, status } from "../../automation/cluster-backup/fixtures.ts";

const hourMs = 3_600_000;
const series = { volume: "data", replica: "1", lineage: "own", cluster: "ours" };
const at = (hour: number, fields: Partial<BackupView> = {}): BackupView => ({
  ...series,
  id: `${fields.volume ?? "data"}@${hour}`,
  atMs: hour * hourMs,
  method: "live",
  isEmpty: false,
  siblings: [],
  ...fields,
});
const idsOf = (backups: readonly { readonly id: string }[]) => backups.map(({ id }) => id);

t.test("daily pruning leaves the last backups of days and months", async (t) => {
  const thinning = { daily: 2, monthly: 2 };
  let all: BackupView[] = [];
  for (let hour = 0; hour <= 100 * 24; hour += 1) {
    all.push(at(hour));
    if (hour % 24 !== 0) continue;
    const { expired } = planExpiry(all, [{ ...series, thinning, sinceMs: (hour - 1) * hourMs }]);
    all = all.filter((backup) => !expired.includes(backup));
  }
  // One run deletes at most half of a series, so the last day takes a few.
  for (let run = 0; run < 4; run += 1) {
    const { expired } = planExpiry(all, [
      { ...series, thinning, sinceMs: (100 * 24 - 1) * hourMs },
    ]);
    all = all.filter((backup) => !expired.includes(backup));
  }
  t.strictSame(
    all.map(({ atMs }) => new Date(atMs).toISOString().slice(5, 13)),
    ["02-28T23", "03-31T23", "04-09T23", "04-10T22", "04-10T23", "04-11T00"],
  );
});

t.test("the backup before a sharp drop stays with its sibling, run after run", async (t) => {
  const all = [100, 100, 10, 10, 10, 10, 10].flatMap((bytes, hour) => [
    at(hour, { bytes, siblings: ["wal"] }),
    at(hour, { bytes: 5, volume: "wal", siblings: ["data"] }),
  ]);
  const retentions = ["data", "wal"].map((volume) => ({ ...series, volume, sinceMs: Infinity }));
  const { expired } = planExpiry(all, retentions);
  t.strictSame(idsOf(expired), ["data@0", "data@3", "wal@0", "wal@3"]);
  const rest = all.filter((backup) => !expired.includes(backup));
  t.strictSame(planExpiry(rest, retentions).expired, []);
});

t.test("a thinned state and the volumes of its time keep each other", async (t) => {
  const tags = stateTags({ cluster: "ours", name: "", bytes: 1 }, []);
  const expire = (stateHours: number[], dataHours: number[]) => {
    const recent = [30, 31, 32];
    const states = [...stateHours, ...recent].map((hour) => ({
      id: `state@${hour}`,
      host: clusterHost,
      atMs: hour * hourMs,
      tags,
    }));
    const data = [...dataHours, ...recent].map((hour) => ({
      id: at(hour).id,
      ...toSnapshotLabels(at(hour)),
    }));
    const retention = { ...series, sinceMs: Infinity, thinning: { daily: 1 } };
    return expiredClusterSnapshots([...states, ...data], retention, [retention]);
  };
  t.strictSame(expire([20, 22], [19, 21, 23]), ["state@20", "data@19"]);
  t.strictSame(expire([19, 21, 23], [20, 22]), ["state@19", "data@20"]);
});

t.test("a drop is recorded until the data is back, or for three days", async (t) => {
  const full = { atMs: 0, id: "full", bytes: 1e6 };
  const small = { atMs: 1, id: "small", bytes: 100 };
  const drop = nextDrop({ ...status, success: full }, small);
  t.strictSame(drop, { ...full, atMs: 1 });
  const next = (atMs: number, bytes: number) =>
    nextDrop({ ...status, success: small, drop }, { id: "next", atMs, bytes });
  t.equal(next(2, 0), drop);
  t.equal(next(2, full.bytes), undefined);
  t.equal(next(2 + dropAlertMs, 10), undefined, "tiny data may halve");
  t.equal(next(2 + dropAlertMs, 0)?.id, "small");
});

t.test("a dump that shrinks within data of the same size is a drop", async (t) => {
  const full = { atMs: 0, id: "full", bytes: 1e9, dumpBytes: 5_000 };
  const small = { ...full, atMs: 1, id: "small", dumpBytes: 700 };
  const drop = nextDrop({ ...status, success: full }, small);
  t.strictSame(drop, { atMs: 1, id: "full", bytes: 5_000, isDump: true });
  const next = (dumpBytes?: number) =>
    nextDrop({ ...status, success: small, drop }, { ...small, atMs: 2, dumpBytes });
  t.equal(next(700), drop);
  t.equal(next(5_000), undefined, "the rows are back");
  t.equal(next(undefined), undefined, "the backups have no dump any more");

  const all = [5_000, 5_000, 700, 700, 700, 700, 700, 700].map((bytes, hour) =>
    at(hour, { bytes: 1e9, command: { task: "shop/db", bytes } }),
  );
  const { expired } = planExpiry(all, [{ ...series, sinceMs: Infinity }]);
  t.strictSame(idsOf(expired), ["data@0", "data@3", "data@4"], "the last full dump stays");
});

t.test("`keep` is written as it is read", async (t) => {
  for (const text of ["3650d", "forever", "2d,hourly=72,daily=14,weekly=8,monthly=12"])
    t.equal(keepLiteral(parseKeep(text) ?? spec), text);
  t.strictSame(parseKeep("monthly=1, daily=7"), {
    keepMs: hourMs,
    thinning: { daily: 7, monthly: 1 },
  });
  for (const text of [
    "",
    "7",
    "1d,2d",
    "daily=0",
    "yearly=1",
    "daily=1,daily=2",
    "forever,daily=1",
  ])
    t.equal(parseKeep(text), undefined, text);
});

t.test("the removal of thinning is announced", async (t) => {
  const thinned = { ...spec, thinning: { daily: 7 } };
  t.match(describeShorterKeep(thinned, spec), /will be deleted/);
  t.equal(describeShorterKeep(spec, thinned), undefined);
});

t.test("one run deletes two days or a tenth of a series, and never more than half", async (t) => {
  const countExpired = (hours: number) => {
    const all = Array.from({ length: hours }, (_, hour) => at(hour));
    return planExpiry(all, [{ ...series, sinceMs: Infinity }]).expired.length;
  };
  t.equal(countExpired(20), 10);
  t.equal(countExpired(200), 49);
  t.equal(countExpired(720), 72);
});

t.test("a misdated backup expires with its neighbours, not by its date", async (t) => {
  const expire = (misdated: BackupView, sinceHour: number) => {
    const all = [at(100), at(101), misdated, ...[103, 104, 105, 106, 107].map((hour) => at(hour))];
    return idsOf(planExpiry(all, [{ ...series, sinceMs: sinceHour * hourMs }]).expired);
  };
  for (const misdated of [at(2), at(9_000, { isDatedAhead: true })]) {
    t.strictSame(expire(misdated, 102), ["data@100"]);
    t.strictSame(expire(misdated, 103), ["data@100", "data@101", misdated.id]);
  }
});

const members = ["data", "uploads"].map((volume) => ({ volume, replica: "1" }));
const partOf = (hour: number, volume: string, fields: Partial<BackupView> = {}) =>
  at(hour, { volume, set: String(hour), members, ...fields });

t.test("the parts of a project's backup stay or go together", async (t) => {
  const hours = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9];
  // The uploads have no backup after hour 5, and the database has shrunk after hour 0.
  const all = hours.flatMap((hour) => [
    partOf(hour, "data", { bytes: hour === 0 ? 100 : 10 }),
    ...(hour <= 5 ? [partOf(hour, "uploads")] : []),
  ]);
  const plan = (keepMs: number) =>
    planExpiry(all, [
      { ...series, sinceMs: Infinity, keepMs: 1 },
      { ...series, volume: "uploads", sinceMs: Infinity, keepMs },
    ]);
  t.strictSame(idsOf(plan(1).due), ["data@2", "data@6", "uploads@2"]);
  t.match(idsOf(plan(2).due).join(), /data@4.*uploads@0/, "a retention of its own is obeyed");
  t.notOk(idsOf(plan(2).due).includes("data@5"), "but the last whole backup stays");
});
