import { defaultBackup } from "../../../src/model/spec/storage/protection-defaults.ts";
import type { BackupStatus } from "../../../src/model/state/backups/backup-status.ts";
import { OperatedCluster } from "./operator.ts";
import { database } from "./planner/planned-cluster.ts";

export const repository = "/backups";

/** A cluster whose volume has `count` copies, and was backed up one second after the epoch. */
export function backedUpCluster(status: Partial<BackupStatus> = {}, count = 2): OperatedCluster {
  const cluster = new OperatedCluster(database({ count })).protect();
  const { state } = cluster;
  const spec = { ...defaultBackup, repository, secret: "backup" };
  const success = { atMs: 1_000, id: "a", bytes: 1 };
  const backup = { lineage: "a", cluster: "a", repository, sinceMs: 0, success, ...status };
  const services = [...state.services].map(([key, service]) => {
    const volumes = { data: { ...service.spec.volumes?.["data"], backup: spec } };
    return [key, { ...service, spec: { ...service.spec, volumes } }] as const;
  });
  const storage = [...(state.storage ?? [])].map(([name, record]) => {
    const locations = record.locations.map((location) => ({ ...location, backup }));
    const protection = { ...record.protection, backup: spec };
    return [name, { ...record, locations, protection }] as const;
  });
  cluster.state = {
    ...state,
    clusterBackup: { spec },
    services: new Map(services),
    storage: new Map(storage),
  };
  return cluster;
}
