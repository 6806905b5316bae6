import t from "tap";
import { formatCoverage } from "../../../src/cli/output/format-coverage.ts";
import { AlertEvaluator } from "../../../src/features/alerts/index.ts";
import { storageHandlers } from "../../../src/features/volumes/io/storage-handlers.ts";
import type { ClusterBackup } from "../../../src/model/state/backups/cluster-backup.ts";
import { reportCoverage } from "../../../src/model/state/backups/coverage-report.ts";
import type { ClusterState } from "../../../src/model/state/index.ts";
import { withRecords } from "../../../src/model/state/volumes/storage-changes.ts";
import type { StorageRecord } from "../../../src/model/state/volumes/storage-record.ts";
import { listBackupRemedies } from "../../../src/ui/model/backups.ts";
import { hasVolumeProblem, volumeRows } from "../../../src/ui/model/volumes.ts";
import { configured, spec, status } from "../../automation/cluster-backup/fixtures.ts";
import { template } from "../../builders.ts";
import { FakeCluster } from "../../scheduler/fake-cluster.ts";
import { mirrorOf } from "../../ui/model/rows.ts";
import { OperatedCluster } from "../replication/operator.ts";
import { n1 } from "../replication/planner/planned-cluster.ts";
import { createVolumeFixture } from "../volumes/volume-fixture.ts";

const location = { slot: 1, nodeId: n1, nodeName: "n1", users: [], hasData: true };
const path: StorageRecord = { kind: "path", namespace: "shop", locations: [location] };
const backup = { ...status, success: { atMs: 0, id: "a", bytes: 2_048, isLive: true as const } };
const storage = new Map<string, StorageRecord>([
  ["/media", path],
  [
    "/shop/data",
    {
      ...path,
      aliases: [{ namespace: "shop", path: "./data" }],
      locations: [{ ...location, backup }],
    },
  ],
  ["/shop/data/db", path],
  ["blog_files", { ...path, kind: "volume", namespace: "blog" }],
]);
const withSettings = (clusterBackup: ClusterBackup): ClusterState => ({
  ...configured,
  storage,
  clusterBackup,
});
const { observations } = new FakeCluster(["n1"]);
const allData = { spec, data: { isOn: true, rules: [] } };

function gapAlerts(settings: ClusterBackup, afterMs = 120_000) {
  const evaluator = new AlertEvaluator();
  const inputs = {
    ...new OperatedCluster().facts,
    state: withSettings(settings),
    startedAtMs: 0,
    leaderlessSinceMs: undefined,
    warnings: [],
    queuedChanges: [],
    findPastFailure: () => undefined,
  };
  for (let nowMs = 0; nowMs < afterMs; nowMs += 1_000) evaluator.evaluate({ ...inputs, nowMs });
  const { alerts } = evaluator.evaluate({ ...inputs, nowMs: afterMs });
  return alerts.filter(({ reason }) => reason === "backup_missing");
}

t.test("coverage has the age of each backup, and the remedies", async (t) => {
  const text = formatCoverage(
    reportCoverage(withSettings(allData), observations, 600_000),
    600_000,
  );
  t.match(text, /media +shop +n1 +uncovered +none +- +a host path/);
  t.match(text, /data +shop +n1 +backed up +10m ago +2K +read while in use/);
  t.match(text, /db +shop +n1 +backed up +10m ago .* part of \/shop\/data/);
  t.match(text, /blog_files +blog +n1 +pending +none +-\n/, "nothing uses it");
  t.match(text, "skein backup --include /media\n");
  t.match(text, /^\/shop\/data.* \/shop\/data\/db.*: If it .* --include NAME --stop$/m);
  t.has(reportCoverage(withSettings(allData), observations, 86_400_000)[1], { state: "failing" });
});

t.test("once backups are on, a gap that nobody chose is an alert of its namespace", async (t) => {
  t.strictSame(gapAlerts({}), []);
  t.strictSame(gapAlerts({ spec }, 60_000), [], "not within the grace period");
  t.strictSame(
    gapAlerts({ spec })
      .map(({ namespace }) => namespace)
      .sort(),
    ["blog", "shop", "shop", "shop"],
  );
  t.strictSame(
    gapAlerts(allData).map(({ object }) => object),
    ["volume//media"],
  );
  t.strictSame(
    gapAlerts({ spec, data: { isOn: true, rules: [{ name: "/media", isOff: true }] } }),
    [],
  );
  t.strictSame(gapAlerts({ spec, data: { isOn: false, rules: [] } }), []);
});

t.test("the UIs list shared storage and scratch space, which have no record", async (t) => {
  const { a, world, settle } = await createVolumeFixture(t, {
    mode: { kind: "replicated", replicas: 2 },
    template: template({
      mounts: [{ kind: "volume", source: "media", target: "/m", readOnly: false, isShared: true }],
    }),
  });
  const listed = async () => {
    const records = await storageHandlers.listStorage.handle({} as never, a.context);
    return volumeRows([records, []], undefined, 0).map((row) => `${row.id}: ${row.backup.text}`);
  };
  t.strictSame(await listed(), ["media: uncovered"]);
  for (const { id } of world.running()) world.setStatus(id, { holdsVolumes: true });
  settle();
  t.strictSame(await listed(), ["media: uncovered", "shop/web: excluded"]);
});

t.test("the UIs show a volume as unreachable while its node is only suspect", async (t) => {
  const { a, world, settle } = await createVolumeFixture(t, {
    placement: { constraints: [{ key: "node.hostname", operator: "==", value: "b" }] },
  });
  const state = async () => {
    const records = await storageHandlers.listStorage.handle({} as never, a.context);
    return volumeRows([records, []], undefined, 0).find(({ id }) => id === "data")?.state.text;
  };
  t.equal(await state(), "unprotected");
  // A node that has lost all its peers never marks them as failed.
  world.setMember("b", "suspect");
  settle();
  t.equal(await state(), "unreachable");
});

t.test("the limit on records evicts none that the cluster backs up", async (t) => {
  const filler = Array.from({ length: 20_000 }, (_, i) => [`/filler/${i}`, path] as const);
  const full = withRecords(withSettings(allData), filler);
  t.notOk(full.storage?.has("/media"));
  t.ok(full.storage?.has("/shop/data"));
});

function listRows(settings: ClusterBackup) {
  const records = reportCoverage(withSettings(settings), observations, 600_000).map((row) => ({
    ...row,
    locations: [],
    coverage: [row],
  }));
  return volumeRows([records, []], undefined, 600_000);
}

t.test(
  "with backups off, all data is a problem, and keeps the date of its last backup",
  async (t) => {
    const off = { data: allData.data };
    const rows = listRows(off);
    t.equal(rows.filter((row) => hasVolumeProblem(row, mirrorOf({}))).length, storage.size);
    t.has(
      rows.find(({ id }) => id === "/shop/data"),
      { backup: { text: "10m ago, uncovered" }, nextBackup: undefined },
    );
    t.match(listBackupRemedies(rows).at(-1), {
      names: "blog_files",
      advice: "skein backup --to URL",
    });
    const coverage = reportCoverage(withSettings(off), observations, 600_000);
    t.match(formatCoverage(coverage, 600_000), /data +shop +n1 +uncovered +10m ago +2K/);
  },
);

t.test("data has the time of its next backup, unless backups are paused", async (t) => {
  const listNext = (settings: ClusterBackup) => listRows(settings).map((row) => row.nextBackup);
  t.strictSame(listNext(allData), [undefined, "in 50m", "in 50m", "in 50m"]);
  t.strictSame(listNext({ ...allData, isPaused: true }).filter(Boolean), []);
});
