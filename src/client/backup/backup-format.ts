// The backup format: versioned JSON with a checksum.

import { createHash } from "node:crypto";
import { z } from "zod";
import { quotaSchema } from "../../api/contract/common/quota.ts";
import type { Backup } from "../../api/contract/index.ts";
import { CodedError } from "../../lib/index.ts";
import { decodeText } from "../../lib/text.ts";
import { formatBytes } from "../../lib/units.ts";
import { type ServiceSpec, serviceSpecSchema } from "../../model/spec/service-spec.ts";
import { backupSpec } from "../../model/spec/storage/protection-spec.ts";
import { ownershipSchema } from "../../model/state/admission/owner-commands.ts";
import { automationSchema } from "../../model/state/automation/automation.ts";
import { dataBackupSchema } from "../../model/state/backups/cluster-backup.ts";
import { finishedServiceSchema } from "../../model/state/backups/finished-service-schema.ts";
import { keepObjectPrivate, keepSpecPrivate } from "../../model/state/backups/legacy-port-9200.ts";
import { revocationSchema } from "../../model/state/legacy/revocation-schema.ts";
import { withWithheldRoutes } from "../../model/state/legacy/revocations.ts";
import { limitsSchema } from "../../model/state/limits/limits-schema.ts";
import { volumeGroupSchema } from "../../model/state/replication/volume-group.ts";
import { storageRecordSchema } from "../../model/state/volumes/storage-codec.ts";
import { voterCounts } from "../../model/state/voter-counts.ts";
import { type SavedObjects, savedObjectsSchema } from "./backup-objects.ts";
import { type SavedValues, savedValuesSchema } from "./backup-secrets.ts";
import { type SavedBlobs, savedBlobsSchema } from "./backup-synced-files.ts";

/**
 * Format 2 added cluster settings; 3 configs, secrets and synced files; 4 Kubernetes objects,
 * protected volumes and automation records; 5 reserved and assigned ports, and restricted namespaces.
 * Formats 6 to 8 added the settings of releases 0.5 to 0.7, and 7 encrypted files. Every backup is
 * written in the newest format.
 */
export const newestFormat = 8;
const clusterVersionOf06 = 10;
/** Far larger than the backup of any real cluster. */
export const maxBackupBytes = 256 * 1024 * 1024;

const fileSchema = z.object({
  skeinBackup: z.int().positive(),
  checksum: z.string(),
});
/** Only in a backup repository, which encrypts the whole document. */
const offSiteSchema = z.object({
  /** The private key of `lock`, in base64url. */
  seed: z.string(),
  spec: backupSpec,
  /** The backup settings of volumes, by the name of their storage record. */
  volumes: z.record(z.string(), backupSpec),
  data: dataBackupSchema.optional(),
});
export const contentSchema = savedValuesSchema.extend({
  ...savedBlobsSchema.shape,
  ...savedObjectsSchema.shape,
  services: z.array(z.unknown()),
  finished: z.array(finishedServiceSchema).optional(),
  maxVoters: z.literal(voterCounts).nullable().default(null),
  limits: limitsSchema.optional(),
  quotas: z.record(z.string(), quotaSchema).default({}),
  storage: z.array(storageRecordSchema).optional(),
  groups: z.array(volumeGroupSchema).optional(),
  automations: z.array(automationSchema).optional(),
  offSite: offSiteSchema.optional(),
  owners: z.array(ownershipSchema).optional(),
  restrictedNamespaces: z.array(z.string()).optional(),
  /** Absent before 0.7. */
  clusterVersion: z.int().optional(),
  /** Only in a backup of 0.6. */
  revocations: z.array(revocationSchema).optional(),
  privateRange: z.string().optional(),
});

/** The restorable content of a backup. */
export type BackupContent = Omit<
  z.infer<typeof contentSchema>,
  "services" | "revocations" | "clusterVersion"
> & {
  readonly services: readonly ServiceSpec[];
};

/**
 * Whether a service belongs in a backup. Excludes runs that wait for a client to attach and runs
 * that are removed when they end.
 */
export function isRestorable({ removedAtEnd, template }: ServiceSpec): boolean {
  return removedAtEnd === undefined && template.startsAttached === undefined;
}

type CompleteBackup = Backup &
  SavedValues &
  SavedBlobs &
  SavedObjects &
  Pick<BackupContent, "offSite" | "automations">;

function selectContent(backup: CompleteBackup) {
  const { services, maxVoters, limits, quotas, values, lock, pieces, https, owners } = backup;
  const { restrictedNamespaces, storage, groups, objects, objectBlobs, offSite, automations } =
    backup;
  return {
    services,
    maxVoters,
    limits,
    quotas,
    values,
    lock,
    pieces,
    https,
    owners,
    restrictedNamespaces,
    clusterVersion: backup.clusterVersion,
    revocations: backup.revocations,
    storage,
    groups,
    objects,
    objectBlobs,
    offSite,
    automations,
    privateRange: backup.privateRange,
    finished: backup.finished,
  };
}

/** Serializes the fields between the format's number and their checksum. */
export function serializeDocument(fields: object): string {
  const content = { skeinBackup: newestFormat, ...fields };
  return `${JSON.stringify({ ...content, checksum: computeChecksum(content) }, undefined, 2)}\n`;
}

export function serializeBackup(backup: CompleteBackup): string {
  const { clusterId, index, takenAt } = backup;
  const saved = selectContent(backup);
  const text = serializeDocument({ clusterId, index, takenAt, ...saved });
  if (Buffer.byteLength(text) <= maxBackupBytes) return text;
  throw new CodedError(
    "failed",
    `The backup would exceed ${formatBytes(maxBackupBytes)}, and could not be restored. Delete unused ConfigMaps and Secrets.`,
  );
}

/**
 * Parses and verifies a backup. `name` identifies it in errors.
 *
 * @throws CodedError if it is corrupt or too new
 */
export function parseBackup(bytes: Buffer, name: string): BackupContent {
  return parseContent(parseDocument(bytes, name), name);
}

/** Verifies the checksum and the format's number. */
export function parseDocument(bytes: Buffer, name: string): Record<string, unknown> {
  const value = parseJson(bytes, name);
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
  return content;
}

export function parseContent(content: Record<string, unknown>, name: string): BackupContent {
  const parsed = contentSchema.safeParse(content);
  const services = z.array(serviceSpecSchema).safeParse(content["services"]);
  const problem = (parsed.error ?? services.error)?.issues[0];
  if (!parsed.success || !services.success) {
    const where = problem === undefined ? "" : ` at ${problem.path.join(".")}: ${problem.message}`;
    throw restoreError(name, `this version cannot parse it${where}`);
  }
  const { revocations, clusterVersion = 0, ...saved } = parsed.data;
  saved.automations &&= saved.automations.map((each) =>
    each.kind === "source" ? withWithheldRoutes(each, revocations) : each,
  );
  // Earlier versions also saved transient runs.
  const specs = services.data.filter(isRestorable);
  if (clusterVersion > clusterVersionOf06) return { ...saved, services: specs };
  saved.objects &&= saved.objects.map(keepObjectPrivate);
  return { ...saved, services: specs.map(keepSpecPrivate) };
}

/** Hashes the compact JSON, so that a reformatted file still matches. */
function computeChecksum(content: object): string {
  return `sha256:${createHash("sha256").update(JSON.stringify(content)).digest("hex")}`;
}

function parseJson(bytes: Buffer, name: string): unknown {
  if (bytes.length === 0) throw restoreError(name, "it is empty");
  const toError = () =>
    restoreError(
      name,
      "it is not UTF-8 text",
      "If a program has compressed, encrypted or converted it, undo that. Otherwise use another backup.",
    );
  const text = decodeText(bytes, name, { toError });
  try {
    return JSON.parse(text);
  } catch {
    throw restoreError(name, "it is truncated, damaged or not a backup file");
  }
}

export function restoreError(name: string, reason: string, remedy = "Use another backup."): Error {
  const text = `Cannot restore ${name}: ${reason}. ${remedy}`;
  return new CodedError("usage", `${text.trimEnd()} Nothing was changed.`);
}
