import t from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import {
  groupSets,
  parseVolumeBackups,
  toSnapshotLabels,
} from "../../../src/features/backups/volume-snapshot.ts";

const members = [
  { volume: "shop_db", replica: "1" },
  { volume: "/srv/a~b:c%7E", replica: "n2" },
];

function part(index: number, change: Partial<BackupView> = {}): BackupView {
  const series = { volume: "", replica: "", ...members[index], lineage: "l", cluster: "c" };
  const content = { atMs: 1, method: "paused", isEmpty: false, siblings: [] };
  return { id: "id", ...series, ...content, set: "s", members, consistency: "instant", ...change };
}

t.test("the tags of a backup keep its set, whatever the names of the members", async (t) => {
  t.strictSame(parseVolumeBackups([{ id: "id", ...toSnapshotLabels(part(0)) }]), [part(0)]);
});

t.test("groupSets names the missing members, and gives the weakest consistency", async (t) => {
  const sets = groupSets([
    part(0),
    part(1),
    part(0, { set: "partial" }),
    part(0, { set: "ordered" }),
    part(1, { set: "ordered", consistency: "ordered" }),
    part(0, { set: "live", consistency: "ordered" }),
    part(1, { set: "live", consistency: undefined }),
    part(0, { set: undefined }),
  ]);
  t.strictSame(
    [...sets].map(([id, { missing, consistency }]) => [id, missing, consistency]),
    [
      ["s", [], "instant"],
      ["partial", [members[1]], "instant"],
      ["ordered", [], "ordered"],
      ["live", [], undefined],
    ],
  );
});
