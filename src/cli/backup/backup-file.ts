// Reads and writes the backup file: versioned JSON with a checksum.

import { createHash } from "node:crypto";
import { lstatSync, readlinkSync, realpathSync, statSync } from "node:fs";
import { dirname, resolve } from "node:path";
import { z } from "zod";
import { quotaSchema } from "../../api/contract/common/quota.ts";
import type { Backup } from "../../api/contract/index.ts";
import { messageOf } from "../../lib/index.ts";
import { writeFileAtomicSync, writeFileInPlaceSync } from "../../lib/io/atomic-file.ts";
import { readFileBounded } from "../../lib/io/bounded-file.ts";
import { openPipe, readPipe } from "../../lib/io/pipe.ts";
import { formatBytes } from "../../lib/units.ts";
import { findNewerSetting } from "../../model/spec/index.ts";
import { type ServiceSpec, serviceSpecSchema } from "../../model/spec/service-spec.ts";
import { ownershipSchema } from "../../model/state/admission/owner-commands.ts";
import { storageRecordSchema } from "../../model/state/volumes/storage-codec.ts";
import { voterCounts } from "../../model/state/voter-counts.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { type SavedObjects, savedObjectsSchema } from "./backup-objects.ts";
import { type SavedValues, savedValuesSchema } from "./backup-secrets.ts";
import { type SavedBlobs, savedBlobsSchema } from "./backup-synced-files.ts";

/** Format 2 added cluster settings; 3 configs, secrets and synced files; 4 Kubernetes objects. */
const newestFormat = 4;
/** Far larger than the backup of any real cluster. */
const maxFileBytes = 256 * 1024 * 1024;

const fileSchema = z.object({
  skeinBackup: z.int().positive(),
  checksum: z.string(),
});
const contentSchema = savedValuesSchema.extend({
  ...savedBlobsSchema.shape,
  ...savedObjectsSchema.shape,
  services: z.array(z.unknown()),
  maxVoters: z.literal(voterCounts).nullable().default(null),
  quotas: z.record(z.string(), quotaSchema).default({}),
  storage: z.array(storageRecordSchema).optional(),
  owners: z.array(ownershipSchema).optional(),
});

/** The restorable content of a backup. */
export type BackupContent = Omit<z.infer<typeof contentSchema>, "services"> & {
  readonly services: readonly ServiceSpec[];
};

/**
 * Whether a service belongs in a backup. Excludes runs that wait for a client to attach and runs
 * that are removed when they end.
 */
export function isRestorable({ removedAtEnd, template }: ServiceSpec): boolean {
  return removedAtEnd === undefined && template.startsAttached === undefined;
}

/** Serializes a backup and appends its checksum. */
export function serializeBackup(backup: Backup & SavedValues & SavedBlobs & SavedObjects): string {
  const { clusterId, index, takenAt, services, maxVoters, quotas } = backup;
  const { values, lock, pieces, https, owners, storage, objects, objectBlobs } = backup;
  // Use the oldest format that fits, so that older versions can restore the file.
  const fitsFormat2 = values === undefined && findNewerSetting(services) === undefined;
  const header = {
    skeinBackup: objects ? newestFormat : fitsFormat2 ? 2 : 3,
    clusterId,
    index,
    takenAt,
  };
  const content = {
    ...header,
    services,
    maxVoters,
    quotas,
    values,
    lock,
    pieces,
    https,
    owners,
    storage,
    objects,
    objectBlobs,
  };
  const text = `${JSON.stringify({ ...content, checksum: computeChecksum(content) }, undefined, 2)}\n`;
  if (Buffer.byteLength(text) <= maxFileBytes) return text;
  throw new CliError(
    "failed",
    `The backup would exceed ${formatBytes(maxFileBytes)}, and could not be restored. Delete unused ConfigMaps and Secrets.`,
  );
}

/**
 * Reads and verifies a backup from a file, a pipe or stdin (`-`).
 *
 * @throws CliError if it is unreadable, corrupt or too new
 */
export async function readBackup(session: Session, name: string): Promise<BackupContent> {
  const value = await readJson(session, name);
  const file = fileSchema.safeParse(value);
  if (!file.success || typeof value !== "object")
    throw restoreError(name, "it is not a backup file");
  const { checksum, ...content } = value as Record<string, unknown>;
  if (computeChecksum(content) !== checksum) {
    throw restoreError(name, "it is damaged or was changed: its checksum does not match");
  }
  const { skeinBackup } = file.data;
  if (skeinBackup > newestFormat) {
    const reason = `it was written by a newer version of Skein (format ${skeinBackup}; this version reads up to ${newestFormat})`;
    throw restoreError(name, reason, "Use that version.");
  }
  const parsed = contentSchema.safeParse(content);
  const services = z.array(serviceSpecSchema).safeParse(content["services"]);
  const problem = (parsed.error ?? services.error)?.issues[0];
  if (!parsed.success || !services.success) {
    const where = problem === undefined ? "" : ` at ${problem.path.join(".")}: ${problem.message}`;
    throw restoreError(name, `this version cannot parse it${where}`);
  }
  // Earlier versions also saved transient runs.
  return { ...parsed.data, services: services.data.filter(isRestorable) };
}

/**
 * Writes a backup atomically and durably. A device or pipe is written in place, because replacing
 * it would break its other users.
 */
export function writeBackup(path: string, text: string): void {
  try {
    const existing = statSync(path, { throwIfNoEntry: false });
    if (existing === undefined || existing.isFile())
      writeFileAtomicSync(resolveSymlinks(path), text, { isShared: true });
    else writeFileInPlaceSync(path, text);
  } catch (error) {
    throw new CliError(
      "failed",
      `Cannot write ${path}: ${messageOf(error)}. Check the path, its permissions and the free space.`,
      { cause: error },
    );
  }
}

/** Resolves symbolic links, even if the final target does not exist yet. */
function resolveSymlinks(path: string): string {
  if (statSync(path, { throwIfNoEntry: false }) !== undefined) return realpathSync(path);
  const link = lstatSync(path, { throwIfNoEntry: false });
  if (!link?.isSymbolicLink()) return path;
  return resolveSymlinks(resolve(realpathSync(dirname(path)), readlinkSync(path)));
}

/** Hashes the compact JSON, so that a reformatted file still matches. */
function computeChecksum(content: object): string {
  return `sha256:${createHash("sha256").update(JSON.stringify(content)).digest("hex")}`;
}

async function readJson({ workingDirectory, signal }: Session, name: string): Promise<unknown> {
  const path = resolve(workingDirectory, name);
  let bytes: Buffer;
  try {
    const pipe = openPipe(path, name);
    if (pipe !== undefined) bytes = await readPipe(pipe, { signal, maxBytes: maxFileBytes });
    else if (statSync(path).size > maxFileBytes) throw tooLargeError(name);
    else bytes = readFileBounded(path, maxFileBytes);
  } catch (error) {
    if (error instanceof CliError) throw error;
    throw restoreError(name, messageOf(error), "");
  }
  if (bytes.length === 0) throw restoreError(name, "it is empty");
  if (bytes.length > maxFileBytes) throw tooLargeError(name);
  try {
    return JSON.parse(bytes.toString("utf8"));
  } catch {
    throw restoreError(name, "it is truncated, damaged or not a backup file");
  }
}

function tooLargeError(name: string): CliError {
  return restoreError(name, `it is larger than ${formatBytes(maxFileBytes)}`);
}

function restoreError(name: string, reason: string, remedy = "Use another backup."): CliError {
  const text = `Cannot restore ${name}: ${reason}. ${remedy}`;
  return new CliError("usage", `${text.trimEnd()} Nothing was changed.`);
}
