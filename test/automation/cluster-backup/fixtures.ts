import type { ClusterBackupCommand } from "../../../src/model/state/backups/cluster-backup.ts";
import { applyAll, clusterOf } from "../../builders.ts";

export const secret = { kind: "secret", name: "key" } as const;
export const spec = {
  repository: "/mnt/backups",
  secret: secret.name,
  cron: "@hourly",
  timezone: "UTC",
  keepMs: 86_400_000,
};
export const status = { lineage: "state", cluster: "c", repository: spec.repository, sinceMs: 0 };

export function update(change: ClusterBackupCommand["change"]): ClusterBackupCommand {
  return { kind: "update_cluster_backup", change };
}

export const withSecret = applyAll(
  [
    {
      kind: "put_value",
      value: secret,
      version: 1,
      body: { kind: "sealed", key: "", box: "" },
      nowMs: 0,
    },
  ],
  clusterOf("n1"),
);
export const configured = applyAll([update({ kind: "configure", spec })], withSecret);
