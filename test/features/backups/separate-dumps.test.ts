import t from "tap";
import { listUnusedDumps, toDumpLabels } from "../../../src/features/backups/separate-dumps.ts";
import {
  parseVolumeBackups,
  toSnapshotLabels,
} from "../../../src/features/backups/volume-snapshot.ts";

const series = { volume: "data", replica: "1", lineage: "one", cluster: "c", atMs: 0 };

function dump(id: string, sequence: number, change = {}) {
  return { id, ...toDumpLabels({ ...series, ...change }, { sequence: `${sequence}` }) };
}

function backup(id: string, sequence: number, snapshot?: string) {
  const content = { method: "live", isEmpty: false, siblings: [] };
  const labels = { ...series, ...content, command: { task: "shop/db", snapshot } };
  return { id, ...toSnapshotLabels(labels, { sequence: `${sequence}` }) };
}

t.test("a dump is deleted with its backup, and not before", async (t) => {
  const all = [dump("d1", 1), backup("b1", 1, "d1"), dump("d2", 2), backup("b2", 2, "d2")];
  t.strictSame(listUnusedDumps(all, []), []);
  t.strictSame(listUnusedDumps(all, ["b1"]), ["d1"]);
});

t.test("a dump without a backup stays while that may be under way", async (t) => {
  const all = [backup("b1", 1), dump("d2", 2), dump("e1", 1, { lineage: "other" })];
  t.strictSame(listUnusedDumps(all, []), []);
  t.strictSame(listUnusedDumps([...all, backup("b2", 2)], []), ["d2"]);
});

t.test("a dump is no backup, and a backup names it only by an id", async (t) => {
  const parsed = parseVolumeBackups([dump("d1", 1), backup("b1", 1, "d1"), backup("b2", 2, "-r")]);
  t.strictSame(
    parsed.map(({ command }) => command?.snapshot),
    ["d1", undefined],
  );
});
