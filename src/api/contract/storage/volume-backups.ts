// API contract for the off-site backups of volumes.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";
import { volumeName, volumeStepSchema } from "./volumes.ts";

/** A volume, an absolute host path, or `NAMESPACE/SERVICE` for a service's anonymous volumes. */
export const dataName = z
  .string()
  .max(4_096)
  .regex(
    /^(?:[a-zA-Z0-9][\w.-]{0,254}(?:\/\w[^/]*)?|(?:\/(?!\.\.?(?:\/|$))[^/]+)+)$/,
    "must be a volume's name, an absolute path or NAMESPACE/SERVICE",
  );

/** One backup of a volume in a repository. */
export const backupViewSchema = z.object({
  /** The id of the restic snapshot. */
  id: z.string(),
  /** The time of the data. */
  atMs: z.number(),
  /** Counts the backups of the volume in its repository. Absent in backups of 0.3 and 0.4. */
  sequence: z.number().optional(),
  /** The index of its cluster's Raft log at that time. Absent in backups of 0.3 and 0.4. */
  logIndex: z.number().optional(),
  /** Its node's clock had just been stepped, or differed from the others. */
  isDateSuspect: z.boolean().optional(),
  /** `atMs` is in the future. */
  isDatedAhead: z.boolean().optional(),
  volume: z.string(),
  /** `volume`, `synced`, `path` or `image`. Absent in backups of version 0.3, which are volumes. */
  kind: z.string().optional(),
  /** The owner at that time. Absent for an external volume, and in backups of version 0.3. */
  namespace: z.string().optional(),
  /** The name of the claim in `namespace` that it was bound to. */
  claim: z.string().optional(),
  /** The replica's slot or, for a global service, the name of its node. */
  replica: z.string(),
  /** Differs between unrelated data of one name, as after a reset. */
  lineage: z.string(),
  /** The id of the cluster that wrote it. */
  cluster: z.string(),
  /** How the files were read: `snapshot`, `stopped`, `paused` or `live`. Only `live` ones may be torn. */
  method: z.string(),
  isEmpty: z.boolean(),
  /** It holds a tar archive, since only the container engine can mount the volume. */
  isArchive: z.boolean().optional(),
  /** The size of its files. Absent in backups of version 0.3. */
  bytes: z.number().optional(),
  /** The disk space that they took, without holes and further hard links. Absent before 0.7. */
  diskBytes: z.number().optional(),
  /** Set if the volume's command, or its database's own tool, ran before it was read. */
  command: z
    .object({
      /** Where it ran: `NAMESPACE/SERVICE`, with `.SLOT` if there were several replicas. */
      task: z.string(),
      /** Set unless it is the main container. */
      container: z.string().optional(),
      /** The file that it wrote, as a path in that container. */
      dump: z.string().optional(),
      /** The size of that file. Absent in backups of version 0.5. */
      bytes: z.number().optional(),
      /** Set if the volume had no room for that file: the id of the restic snapshot that has it. */
      snapshot: z.hex().optional(),
      /** A sentence on what the dump does not guarantee. */
      limit: z.string().optional(),
    })
    .optional(),
  /** `postgres`, `mysql`, `sqlite` or `mongodb`, if the files of one were read while in use. */
  database: z.string().optional(),
  /** The other volumes of its replica or pool. A database may need them in order to start. */
  siblings: z.array(z.string()),
  /** The opaque id that all parts of one backup of a project share. Absent before version 0.7. */
  set: z.string().optional(),
  /**
   * With `set`: all data of the project that had backups in this repository, including this part.
   * The set lacks a member whose node was down, whose backup failed, or that was not due.
   */
  members: z.array(z.object({ volume: z.string(), replica: z.string() })).optional(),
  /**
   * With `set`: `instant` if it is from the set's common instant, or `ordered` if it was read in an
   * order in which no row lacks its file. Absent if it may disagree with the other parts.
   */
  consistency: z.string().optional(),
});

/** Adds the steps `waiting` (for what `warning` names), `failed`, `dumping`, `staging`, `uploading`, `stored`, `chosen`, `downloading`, `replacing`, `loading` and `working`. */
export const backupStepSchema = volumeStepSchema.omit({ data: true }).extend({
  repository: z.string().optional(),
  /** For `stored` and `chosen`. */
  backup: backupViewSchema.optional(),
  /** For `chosen`, if the volume has data: it is `deleted`, or `kept` as a snapshot. */
  presentData: z.string().optional(),
});

/**
 * What a node has in the place of recorded data. `empty` is the recorded directory without files or
 * tasks. `other` is anything that a restore must not replace unasked.
 */
export const diskStatusSchema = z.enum(["present", "empty", "missing", "other"]);

const name = z.string().min(1).max(256).optional();
const flag = z.boolean().optional();
const params = z.object({ volume: dataName });

/** Overrides the volume's `x-backup`. Only for admins. */
export const backupSourceSchema = z.strictObject({
  /** The address of a repository. */
  from: z.string().min(1).max(2_048).optional(),
  /** The name of a stored secret. */
  secret: name,
  /** The content of a secret that the cluster does not have. */
  credentials: z.string().max(65_536).optional(),
});

export const restoreBodySchema = backupSourceSchema.extend({
  /** Default: the newest backup of the volume's own data. */
  id: name,
  /** Ignores later backups. */
  atMs: z.number().optional(),
  replica: name,
  /** Selects among the unrelated data that several nodes have at one host path. */
  lineage: name,
  /** Fills this new volume instead. */
  as: volumeName.optional(),
  node: name,
  replace: flag,
  /** Ends after the step `chosen`. */
  dryRun: flag,
});

export type BackupView = z.infer<typeof backupViewSchema>;
export type DiskStatus = z.infer<typeof diskStatusSchema>;
export type BackupStep = z.infer<typeof backupStepSchema>;
export type BackupSource = z.infer<typeof backupSourceSchema>;

export const routes = {
  listVolumeBackups: {
    method: "POST",
    path: "/v1/volumes/:volume/backups/list",
    summary: "List a volume's backups in its repository, in the order of their making",
    params,
    body: backupSourceSchema,
    response: z.object({ repository: z.string(), backups: z.array(backupViewSchema) }),
  },
  backupVolume: {
    method: "POST",
    path: "/v1/volumes/:volume/backups",
    summary: "Back up a volume's project; data that it lacks gets a step `failed` with a `warning`",
    params,
    body: z.strictObject({
      node: name,
      /** Continues with a new repository in place of one that is gone. Only for admins. */
      init: flag,
      /** All data of the project must be backed up, also if that stops tasks. */
      project: flag,
    }),
    response: backupStepSchema,
    stream: true,
  },
  backupAllData: {
    method: "POST",
    path: "/v1/backup/off-site/data",
    summary: "Back up all data that has backups; each failure is a step `failed` with a `warning`",
    response: backupStepSchema,
    stream: true,
  },
  inspectData: {
    method: "POST",
    path: "/v1/backup/off-site/inspect",
    summary: "Ask the nodes whether recorded data is still on their disks",
    /** The names of storage records. */
    body: z.strictObject({ names: z.array(z.string().min(1).max(4_096)).max(1_000) }),
    /** It lacks the nodes that have not answered. */
    response: z.object({
      data: z.array(z.object({ name: z.string(), nodeId: z.string(), status: diskStatusSchema })),
    }),
  },
  restoreVolumeBackup: {
    method: "POST",
    path: "/v1/volumes/:volume/backups/restore",
    summary: "Restore a volume from a backup",
    params,
    body: restoreBodySchema,
    response: backupStepSchema,
    stream: true,
  },
} as const satisfies RouteContracts;
