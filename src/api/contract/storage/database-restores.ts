// API contract for a restore, which a client takes through its recorded phases.

import { z } from "zod";
import { restorePhaseSchema, restoreSchema } from "../../../model/state/backups/restore-record.ts";
import type { RouteContracts } from "../route-contract.ts";
import { requestedServiceSchema } from "../workloads/services.ts";
import {
  backupSourceSchema,
  backupStepSchema,
  dataName,
  restoreBodySchema,
} from "./volume-backups.ts";

/**
 * - `download` fetches a backup while the services still run.
 * - `replace` keeps the present files, and restores the backup or the replaced data.
 * - `prepare` moves the dump out of the restored files, and deletes the inconsistent database.
 * - `probe` waits until the database accepts connections.
 * - `load` loads the dump.
 * - `revert` puts the kept files back, and `discard` deletes what is no longer needed.
 *
 * An upgrade has further steps:
 * - `inspect` checks the old server, the room and the new image.
 * - `dump` keeps clients out, and saves the dump, the settings and what to compare.
 * - `configure` gives the new server the settings, and `compare` checks what it has loaded.
 * - `admit` lets clients in.
 */
export const restoreStepSchema = z.enum([
  "download",
  "replace",
  "prepare",
  "probe",
  "load",
  "revert",
  "discard",
  "inspect",
  "dump",
  "configure",
  "compare",
  "admit",
]);

const params = z.object({ volume: dataName });
const flag = z.boolean().optional();
const attempt = z.int().positive();
const snapshotId = z.string().min(1).max(64);

const planSchema = z.object({
  /** Null if there is neither a database to start nor data to keep, so that the files are just restored. */
  restore: restoreSchema.nullable(),
  /** An earlier command has begun it. */
  isContinued: z.boolean(),
  warnings: z.array(z.string()),
});

export type RestorePlan = z.infer<typeof planSchema>;
export type RestoreStep = z.infer<typeof restoreStepSchema>;

export const routes = {
  beginRestore: {
    method: "POST",
    path: "/v1/volumes/:volume/restores",
    summary: "Plan a restore and record it, or take over an unfinished one",
    params,
    body: restoreBodySchema.extend({
      /** The path names a namespace or a service's key, and all its data is restored. */
      scope: z.enum(["project", "service"]).optional(),
      /** Returns a project to this release, with the data that its later releases have saved. */
      release: z.int().positive().optional(),
      /** Fills this existing volume, or the data of this namespace, instead. */
      as: dataName.optional(),
      /** The `id` of each of the plan's `data`. Another plan is refused. */
      confirmedIds: z.array(z.string().max(64)).max(1_000).optional(),
      /** Restores snapshots of pools. In a dry run, the data of any other pool has an empty `id`. */
      snapshots: z
        .array(z.strictObject({ volume: dataName, id: snapshotId, atMs: z.number() }))
        .max(1_000)
        .optional(),
      /** Like `replace`, but spares files that the cluster does not count as the data. */
      replaceRecorded: flag,
      /** Backs up the present data and deletes it, instead of keeping it beside the download. */
      deleteFirst: flag,
      /** Upgrades the PostgreSQL that the path names to the major version of this spec. */
      upgrade: requestedServiceSchema.optional(),
      /** Begins no new restore. */
      onlyContinue: flag,
      dryRun: flag,
    }),
    response: planSchema,
  },
  advanceRestore: {
    method: "POST",
    path: "/v1/volumes/:volume/restores/phase",
    summary: "Record the phase of a restore, which stops and starts its services",
    params,
    body: z.strictObject({
      attempt,
      /** Absent: the restore ends. */
      phase: restorePhaseSchema.optional(),
      /** The snapshot that keeps the replaced data of a pool. */
      kept: z.strictObject({ group: z.string().max(256), snapshot: snapshotId }).optional(),
      /** The backups of the phase `saving`. */
      saved: z
        .array(
          z.strictObject({
            volume: dataName,
            node: z.string().max(256),
            repository: z.string().max(2_048),
            id: snapshotId,
          }),
        )
        .max(1_000)
        .optional(),
    }),
    response: restoreSchema,
  },
  runRestoreStep: {
    method: "POST",
    path: "/v1/volumes/:volume/restores/steps",
    summary: "Run one step of a restore on the node of one of its volumes",
    params,
    body: backupSourceSchema.extend({
      attempt,
      step: restoreStepSchema,
      /** The position of the volume in the restore's `data`. */
      position: z.int().nonnegative(),
    }),
    response: backupStepSchema,
    stream: true,
  },
  removeReplacedData: {
    method: "DELETE",
    path: "/v1/volumes/:volume/replaced/:id",
    summary:
      "Delete the data of a volume that a restore has replaced and kept, or a restore point that has it",
    params: params.extend({ id: snapshotId }),
    response: z.object({}),
  },
} as const satisfies RouteContracts;
