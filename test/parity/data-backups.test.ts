import { detectBackupAlerts } from "../../src/features/alerts/backup-alerts.ts";
import type { AlertContext } from "../../src/features/alerts/context.ts";
import { assert } from "../../src/lib/index.ts";
import { findCommandSite } from "../../src/model/state/backups/backup-command.ts";
import { volumeBackups } from "../../src/model/state/backups/volume-backups.ts";
import { putSecret } from "../api/server/admission/fixture.ts";
import { spec, update } from "../automation/cluster-backup/fixtures.ts";
import { testParity } from "./table.ts";
import { toObjects, type Workload } from "./workload.ts";

async function deployCovered(web: Workload) {
  web.cluster.submit(putSecret(spec.secret));
  web.cluster.submit(update({ kind: "configure", spec, data: { isOn: true } }));
  await web.deploy({ volume: "data", replicas: 1 });
}

/** Gives the volume these keys of `x-backup`, or its claim the annotations that match them. */
async function setBackupKeys(web: Workload, keys: Readonly<Record<string, string>>) {
  if (web.kind === "Compose") {
    await web.deploy({ file: { volumes: { data: { "x-backup": keys } } } });
    return;
  }
  const [claim] = toObjects(web.kind, { volume: "data" });
  const annotations = Object.entries(keys).map(([key, value]) => [
    `skein/backup${key.replace(/^./, (first) => first.toUpperCase())}`,
    value,
  ]);
  claim.metadata.annotations = Object.fromEntries(annotations);
  await web.api.apply(claim);
  web.run();
}

function backupOf({ cluster }: Workload) {
  const [backup] = volumeBackups(cluster.state);
  assert(backup, "the volume is covered");
  return backup;
}

function siteOf(web: Workload) {
  const { name, spec } = backupOf(web);
  assert(spec.before, "the volume has a command");
  return findCommandSite(web.cluster.state, name, spec.before);
}

testParity([
  {
    situation: "the cluster's backup covers new data, also once its workload is scaled to zero",
    run: async (web) => {
      await deployCovered(web);
      await web.deploy({ replicas: 0 });
      return volumeBackups(web.cluster.state).map((backup) => [backup.namespace, backup.spec]);
    },
    expected: [["default", spec]],
  },
  {
    situation: "a command before each backup runs in the workload, and adding it restarts nothing",
    run: async (web) => {
      await deployCovered(web);
      const [task] = web.serving();
      await setBackupKeys(web, { before: "make-dump", dump: "/data/dump.sql", timeout: "1m" });
      const isRestarted = web.serving()[0]?.id !== task?.id;
      return { ...backupOf(web).spec.before, service: siteOf(web).container?.service, isRestarted };
    },
    expected: {
      command: "make-dump",
      dump: "/data/dump.sql",
      timeoutMs: 60_000,
      service: "default/web",
      isRestarted: false,
    },
  },
  {
    situation: "a dump outside the volume does not pass for a backup",
    run: async (web) => {
      await deployCovered(web);
      await setBackupKeys(web, { before: "make-dump", dump: "/database/dump.sql" });
      return siteOf(web).problem?.split(",")[0];
    },
    expected: "The dump /database/dump.sql is not in the volume. Write it to /data",
  },
  {
    situation: "a database that 0.5 has read live raises an alert, until that is declined",
    run: async (web) => {
      await deployCovered(web);
      const { name, location } = backupOf(web);
      const liveDatabase = { type: "postgres", file: "PG_VERSION" } as const;
      const success = { atMs: 0, id: "1", bytes: 1, isLive: true, liveDatabase } as const;
      const status = {
        lineage: "1",
        cluster: "c",
        repository: spec.repository,
        sinceMs: 0,
        success,
      };
      web.cluster.submit({ kind: "record_backup", name, nodeId: location.nodeId, status });
      const listAlerts = () =>
        detectBackupAlerts({ state: web.cluster.state, nowMs: 0 } as AlertContext).map(
          ({ reason }) => reason,
        );
      const raised = listAlerts();
      await setBackupKeys(web, { live: "true" });
      return { raised, declined: listAlerts() };
    },
    expected: { raised: ["backup_unsafe"], declined: [] },
  },
  {
    situation: "a restored dump raises an alert at once, until a backup says that it is loaded",
    run: async (web) => {
      await deployCovered(web);
      await setBackupKeys(web, { before: "make-dump", dump: "/data/dump.sql" });
      const { name, location } = backupOf(web);
      const listAlertsWith = (changes: { dumpRestoredAtMs?: number }) => {
        const { repository } = spec;
        const status = { lineage: "1", cluster: "c", repository, sinceMs: 0, ...changes };
        const lineage = backupOf(web).status?.lineage;
        const { nodeId } = location;
        web.cluster.submit({
          kind: "record_backup",
          name,
          nodeId,
          status,
          ...(lineage && { lineage }),
        });
        const alerts = detectBackupAlerts({ state: web.cluster.state, nowMs: 0 } as AlertContext);
        return alerts.map(({ reason }) => reason);
      };
      return { restored: listAlertsWith({ dumpRestoredAtMs: 0 }), loaded: listAlertsWith({}) };
    },
    expected: { restored: ["dump_not_loaded"], loaded: [] },
  },
]);
