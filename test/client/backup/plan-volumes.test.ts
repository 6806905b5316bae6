import t from "tap";
import type { BackupView, DiskStatus } from "../../../src/api/contract/storage/volume-backups.ts";
import {
  findTiedData,
  findUnrecordedBackups,
  planVolumes,
  type SavedRecord,
} from "../../../src/client/backup/plan-volumes.ts";
import { type NodeId, serviceKey } from "../../../src/lib/index.ts";
import { status } from "../../automation/cluster-backup/fixtures.ts";
import { hasWhole } from "../../match-whole.ts";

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

type Inputs = Parameters<typeof planVolumes>[0];
type Options = Partial<Inputs> & { readonly locations?: SavedRecord["locations"] };

function record(name: string, locations: SavedRecord["locations"] = [location]): SavedRecord {
  return { name, kind: name.startsWith("/") ? "path" : "volume", locations };
}

function plan(backups: readonly BackupView[], { locations, ...options }: Options = {}) {
  const names = [...new Set(backups.map(({ volume }) => volume))];
  const inputs: Inputs = {
    storage: names.map((name) => record(name, locations)),
    claims: new Map(),
    target: { storage: [], nodes: [], disks: [] },
    cluster: status.cluster,
    atMs: 1_500,
    untilMs: 99_000,
    listings: new Map(names.map((name) => [name, backups])),
    ...options,
  };
  const result = planVolumes(inputs);
  const unrecorded = findUnrecordedBackups(backups, result.data, inputs).map(({ id }) => id);
  return { ...result, unrecorded, ids: result.data.map((each) => each.backup?.id) };
}

const onDisk = (name: string, found: DiskStatus) => ({ name, nodeId: "n1", status: found });

const backedUp = {
  ...location,
  backup: { ...status, success: { id: "db2", atMs: 2_000, bytes: 1 } },
};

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

t.test("the plan notices that the recorded backup is missing", async (t) => {
  const planFor = (only: BackupView) => plan([only], { locations: [backedUp] }).data[0];
  t.match(planFor(backup("db", 1)), { shortfall: /db2 .* is missing/ });
  t.notOk(planFor(backup("db", 3))?.shortfall);
  t.has(planFor(backup("db", 1, { lineage: "other" })), { hadBackup: true });
});

t.test("a volume that is younger than the saved state is reported", async (t) => {
  const all = [
    backup("deleted", 1, { lineage: "a" }),
    backup("db", 2),
    backup("new", 3, { lineage: "b" }),
  ];
  t.same(plan(all, { storage: [record("db")] }).unrecorded, ["new3"]);
});

t.test("only a vacant place is filled", async (t) => {
  const targetWith = (...locations: SavedRecord["locations"]) =>
    plan([backup("db", 1)], {
      target: { storage: [record("db", locations)], nodes: [], disks: [onDisk("db", "present")] },
    }).data[0]?.target;
  t.equal(targetWith(), "vacant");
  t.equal(targetWith({ ...location, lost: "restored" }), "vacant");
  t.equal(targetWith(location), "present");
  t.equal(targetWith({ ...location, backup: undefined }), "other");
  t.equal(targetWith({ ...location, lost: "node_removed" }), "other", "a standby may be newer");
});

t.test("recorded data counts as present only if its node has found it", async (t) => {
  const planWith = (found: DiskStatus | undefined, { isEmpty = false, isLost = false } = {}) => {
    const storage = [record("db", [{ ...location, ...(isLost && { lost: "missing" }) }])];
    const disks = found ? [onDisk("db", found)] : [];
    return plan([backup("db", 1, { isEmpty })], { target: { storage, nodes: [], disks } }).data[0];
  };
  t.has(planWith("missing"), { target: "missing", targetNode: "n1", backup: { id: "db1" } });
  t.equal(planWith("missing", { isLost: true })?.target, "missing", "the cluster has noticed it");
  t.equal(planWith("empty")?.target, "missing", "its files were deleted");
  t.equal(planWith("empty", { isEmpty: true })?.target, "present", "it never had files");
  t.equal(planWith("other")?.target, "other");
  t.equal(planWith(undefined)?.target, "unconfirmed");
});

t.test("a missing directory is not loaded over the one around it", async (t) => {
  const storage = ["/srv", "/srv/db"].map((name) => record(name));
  const planInner = (outer: DiskStatus) => {
    const disks = [onDisk("/srv", outer), onDisk("/srv/db", "missing")];
    return plan([backup("/srv", 1)], { storage, target: { storage, nodes: [], disks } }).data[1];
  };
  t.has(planInner("missing"), { target: "missing", within: "/srv" });
  t.match(planInner("present"), { backup: undefined, problem: /only in backup/, hadBackup: true });
});

t.test("the log index, not the date, says whether data is younger than the state", async (t) => {
  const idsFor = (only: BackupView) => plan([only], { locations: [], logIndex: 50 }).ids;
  t.same(idsFor(backup("db", 1, { logIndex: 51 })), ["db1"], "its clock was behind");
  t.same(idsFor(backup("db", 9, { logIndex: 49 })), [], "its clock was ahead, and it was reset");
});

t.test("a global service's data goes to the node of the same name", async (t) => {
  const planOn = (name: string) =>
    plan([backup("db", 2, { replica: "n1" })], {
      locations: [{ ...backedUp, slot: 0 }],
      target: { storage: [], nodes: [{ id: "new", name }], disks: [] },
    }).data;
  hasWhole(t, planOn("n1"), [
    { target: "vacant", location: { nodeId: "new" }, backup: { id: "db2" } },
  ]);
  hasWhole(t, planOn("n2"), [{ target: "no_node" }]);
});

t.test("a directory comes back with the one around it", async (t) => {
  const storage = ["/srv/db", "/srv", "/srv2"].map((name) => record(name));
  const { data } = plan([backup("/srv", 1)], { storage });
  t.strictSame(Object.fromEntries(data.map(({ name, within }) => [name, within])), {
    "/srv": undefined,
    "/srv/db": "/srv",
    "/srv2": undefined,
  });
});

t.test("the volumes that services shared stay together", async (t) => {
  const usedBy = (...names: string[]) => ({
    ...location,
    users: names.map((name) => serviceKey("shop", name)),
  });
  const storage = [
    record("a", [usedBy("web")]),
    record("b", [usedBy("worker")]),
    record("common", [usedBy("web", "worker")]),
    record("replica", [{ ...usedBy("web"), nodeId: "n2" as NodeId }]),
    record("unrelated", [usedBy("db")]),
  ];
  const { data } = plan([], { storage });
  const tied = data.map((piece) => findTiedData(piece, data).map(({ name }) => name));
  t.same(tied, [["common", "b"], ["common", "a"], ["a", "b"], [], []]);
});
