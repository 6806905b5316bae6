// What the cluster records about a database's files. See docs/design/scheduling.md#updates-of-a-database.

import { z } from "zod";
import type { ServiceKey, TaskId } from "../../../lib/index.ts";
import { maxBackupErrorLength } from "../backups/backup-status.ts";

const attempt = {
  /** The image that had last started on the data. */
  image: z.string(),
  /** The index of the log when the attempt began. */
  index: z.int(),
};

export const restorePointSchema = z.object({
  ...attempt,
  kind: z.enum(["snapshot", "backup"]),
  id: z.string().max(64),
  atMs: z.number(),
});

export const restorePointFailureSchema = z.object({
  ...attempt,
  error: z.string().max(maxBackupErrorLength),
});

/** The snapshot or backup that was taken before a database's image changed. */
export type RestorePoint = Readonly<z.infer<typeof restorePointSchema>>;
export type RestorePointFailure = Readonly<z.infer<typeof restorePointFailureSchema>>;

/** The last image that was started on a database's files. */
export type DatabaseUse = {
  readonly image: string;
  /** The first task of this image. Its container may have failed to start. */
  readonly taskId: TaskId;
  /** The images that ran before it, oldest first. */
  readonly earlierImages: readonly string[];
  /** Where the volume was mounted. Absent for anonymous volumes. */
  readonly target?: string;
  /**
   * The data directory from the root of the volume, if the spec tells it. One that the spec names
   * outside its mounts is the path in the container.
   */
  readonly directory?: string;
};

/** A part of a storage location. */
export type DatabaseRecord = {
  readonly service: ServiceKey;
  /** Absent from a restore of the data until the next start. */
  readonly use?: DatabaseUse;
  /** The use of the files that an unfinished restore replaces. It returns with them. */
  readonly replacedUse?: DatabaseUse;
  /** Retention spares it for as long as it is recorded. */
  readonly restorePoint?: RestorePoint & { readonly isUpdateComplete?: true };
  /**
   * Those that it has replaced within a few days, oldest first. An update can seem to have
   * succeeded, as that of a pod without a probe, and still need its copy.
   */
  readonly earlierRestorePoints?: readonly RestorePoint[];
  /** The last attempt at a restore point, if it failed. */
  readonly failure?: RestorePointFailure;
};

/** How long retention spares the copy from before an update that has succeeded. */
export const restorePointKeptMs = 7 * 86_400_000;

/** Oldest first. */
export function restorePointsOf(record: DatabaseRecord | undefined): readonly RestorePoint[] {
  const { restorePoint, earlierRestorePoints = [] } = record ?? {};
  return restorePoint === undefined ? [] : [...earlierRestorePoints, restorePoint];
}
