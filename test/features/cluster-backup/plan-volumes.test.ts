import t from "tap";
import type { BackupView } from "../../../src/api/contract/storage/volume-backups.ts";
import { planVolumes } from "../../../src/features/cluster-backup/plan-volumes.ts";
import { type NodeId, serviceKey } from "../../../src/lib/index.ts";
import { status } from "./fixtures.ts";

const location = {
  slot: 1,
  nodeId: "n1" as NodeId,
  nodeName: "n1",
  users: [serviceKey("shop", "db")],
  hasData: true,
  backup: status,
};

function backup(volume: string, seconds: number, rest: Partial<BackupView> = {}): BackupView {
  const { lineage, cluster } = status;
  return {
    id: `${volume}${seconds}`,
    volume,
    atMs: 1_000 * seconds,
    replica: "1",
    lineage,
    cluster,
    method: "snapshot",
    isEmpty: false,
    siblings: [],
    ...rest,
  };
}

function plan(backups: readonly BackupView[], { locations = [location], untilMs = 99_000 } = {}) {
  const names = [...new Set(backups.map(({ volume }) => volume))];
  const storage = names.map((name) => ({ name, kind: "volume" as const, locations }));
  const result = planVolumes({
    storage,
    cluster: status.cluster,
    atMs: 1_500,
    untilMs,
    listings: new Map(names.map((name) => [name, backups])),
  });
  return { ...result, ids: result.data.map((each) => each.backup?.id) };
}

t.test(
  "a rebuild ignores the backups of a rehearsal, of namesakes and of later times",
  async (t) => {
    const namesake = backup("db", 4, { cluster: "staging", lineage: "other" });
    const all = [
      backup("db", 1),
      backup("db", 2),
      backup("db", 3, { cluster: "rehearsal" }),
      namesake,
    ];
    t.same(plan(all).ids, ["db2"]);
    t.same(plan(all, { untilMs: 1_000 }).ids, ["db1"]);
    t.match(plan([namesake]).data[0]?.problem, "has no backup");
  },
);

t.test("tied volumes come from one instant, or the plan warns", async (t) => {
  const [db, wal] = [{ siblings: ["wal"] }, { siblings: ["db"] }];
  t.same(plan([backup("db", 1, db), backup("wal", 1, wal), backup("db", 2, db)]).ids, [
    "db1",
    "wal1",
  ]);
  t.match(
    plan([backup("db", 1), backup("wal", 2)]).data[0]?.warning,
    "older than the backup of wal",
  );
});

t.test("data that was first written after the state's backup gets a location", async (t) => {
  const { ids, storage } = plan([backup("db", 2)], { locations: [] });
  t.same(ids, ["db2"]);
  t.match(storage[0]?.locations[0], { slot: 1, hasData: true });
  t.same(plan([backup("db", 1)], { locations: [] }).ids, [], "earlier data was reset");
});
