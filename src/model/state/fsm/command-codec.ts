// Encodes commands as Raft log entries in MessagePack, and validates them when decoding.

import { Packr } from "msgpackr";
import { z } from "zod";
import { stopCauseSchema } from "../../reasons/stop-cause.ts";
import { storedFailureSchema } from "../../reasons/stored-failure.ts";
import { serviceSpecSchema } from "../../spec/service-spec.ts";
import { ownerCommandSchemas } from "../admission/owner-commands.ts";
import { recordAlertsSchema } from "../alert-record.ts";
import { type Actor, actorSchema, auditCommandSchema } from "../audit-record.ts";
import type { Authority } from "../authority.ts";
import { automationCommandSchemas } from "../automation/automation.ts";
import { clusterBackupCommandSchema } from "../backups/cluster-backup.ts";
import { finishedServiceSchema } from "../backups/finished-service-schema.ts";
import { dropReplacedDataSchema } from "../backups/replaced-data.ts";
import { restoreCommandSchema, restoreSchema } from "../backups/restore-record.ts";
import { httpsCommandSchemas } from "../https.ts";
import { keyCommandSchemas } from "../keys/key-commands.ts";
import { limitsSchema } from "../limits/limits-schema.ts";
import { validateAddressRange } from "../network/address-range.ts";
import { objectCommandSchemas } from "../objects/object-commands.ts";
import { releaseOriginSchema, releaseProgressSchema } from "../releases/release-commands.ts";
import { groupCommandSchemas } from "../replication/group-commands.ts";
import { restorePointCommandSchemas } from "../restore-points/records.ts";
import { schedulingCommandSchemas } from "../scheduling/scheduling-commands.ts";
import { maxListeningPorts } from "../task.ts";
import { validateNamespaceName, validateServiceName } from "../validate-names.ts";
import { storageCommandSchemas } from "../volumes/storage-codec.ts";
import { voterCounts } from "../voter-counts.ts";
import type { Command } from "./command.ts";
import { nodeIdSchema, serviceKeySchema, taskIdSchema } from "./id-schemas.ts";
import { valueCommandSchemas, versionReferenceSchema } from "./stored-value-codec.ts";

/** Plain maps only: msgpackr's records would make the bytes depend on earlier encodings. */
const packr = new Packr({ useRecords: false });

const labelName = z.string().min(1).max(128);
const labelValue = z.string().max(256);

const nodeSchema = z.object({
  id: nodeIdSchema,
  name: z.string().min(1).max(253),
  address: z.string().max(300),
  labels: z.record(z.string(), z.string()),
  assignedLabels: z.record(labelName, labelValue.nullable()).optional(),
  eligibility: z.enum(["active", "drain"]),
  admittedAtMs: z.number(),
});

const tokenSchema = z.object({
  id: z.string().max(64),
  role: z.enum(["node", "viewer", "deploy", "admin"]),
  name: z.string().max(256).optional(),
  namespaces: z.array(z.string().max(128)).optional(),
  secretHash: z.string().length(64),
  publicKey: z.string().length(43).optional(),
  expiresAtMs: z.number(),
  usesLeft: z.number().int().optional(),
  keyGeneration: z.int().positive().optional(),
  createdAtMs: z.number(),
  exchange: z
    .object({
      subject: z.string().max(64),
      rules: z.array(z.object({ name: z.string().max(100), generation: z.int() })).min(1),
    })
    .optional(),
});

const taskSchema = z.object({
  id: taskIdSchema,
  service: serviceKeySchema,
  slot: z.number().int().positive(),
  revision: z.number().int().positive(),
  nodeId: nodeIdSchema,
  desired: z.enum(["running", "stopped"]),
  stoppedAtIndex: z.number().int().optional(),
  reason: z.string(),
  stopReason: z.string().optional(),
  createdAtMs: z.number(),
  placement: z.string().max(1_000).optional(),
  replaces: taskIdSchema.optional(),
  isMove: z.literal(true).optional(),
  isFirstAttempt: z.literal(true).optional(),
  run: z.number().int().positive().optional(),
});

const stopSchema = z.object({
  id: taskIdSchema,
  reason: z.string(),
  record: z
    .object({
      cause: stopCauseSchema,
      failure: storedFailureSchema.optional(),
      leavesVolumes: z.literal(true).optional(),
    })
    .optional(),
});

const resultSchema = z.object({
  outcome: z.enum(["succeeded", "failed"]),
  exitCode: z.number().int().optional(),
  message: z.string().max(2_000),
  failure: storedFailureSchema.optional(),
  atMs: z.number(),
});

const runChangeSchema = z.discriminatedUnion("kind", [
  z.object({
    kind: z.literal("start"),
    run: z.object({
      number: z.number().int().positive(),
      trigger: z.enum(["deploy", "schedule", "manual", "node"]),
      dueAtMs: z.number().optional(),
      revision: z.number().int().positive(),
      startedAtMs: z.number(),
      state: z.enum(["active", "skipped"]),
      endedAtMs: z.number().optional(),
      message: z.string().max(2_000),
    }),
  }),
  z.object({
    kind: z.literal("end"),
    number: z.number().int().positive(),
    state: z.enum(["succeeded", "failed", "replaced"]),
    atMs: z.number(),
    message: z.string().max(2_000),
    counts: z
      .object({ succeeded: z.number().int().min(0), failed: z.number().int().min(0) })
      .optional(),
    cause: z.enum(["backoff_limit", "deadline"]).optional(),
    failure: storedFailureSchema.nullable().optional(),
  }),
  z.object({ kind: z.literal("delete"), number: z.int().positive() }),
]);

const namespaceSchema = z.string().min(1).max(128);
const expectedSchema = z.record(z.string().max(256), z.array(z.number()).max(1_000)).optional();

const clusterVersionSchema = z.int().positive();
const rangeSchema = z.string().refine((text) => validateAddressRange(text) === undefined);

/** Unknown fields are dropped. The version gate keeps them out of the log while a member would. */
export const commandSchema = z.discriminatedUnion("kind", [
  z.object({
    kind: z.literal("bootstrap"),
    clusterId: z.string(),
    node: nodeSchema,
    maxVoters: z.literal(voterCounts).optional(),
    rules: clusterVersionSchema.optional(),
    addressRange: rangeSchema.optional(),
  }),
  z.object({
    kind: z.literal("raise_rules"),
    rules: clusterVersionSchema,
    addressRange: rangeSchema.optional(),
  }),
  z.object({ kind: z.literal("set_max_voters"), maxVoters: z.literal(voterCounts) }),
  z.object({ kind: z.literal("set_limits"), limits: limitsSchema.partial() }),
  z.object({ kind: z.literal("name_cluster"), name: z.string().min(1).max(128) }),
  z.object({
    kind: z.literal("admit_node"),
    node: nodeSchema,
    tokenId: z.string().optional(),
    nowMs: z.number(),
  }),
  z.object({
    kind: z.literal("set_eligibility"),
    nodeId: nodeIdSchema,
    eligibility: z.enum(["active", "drain"]),
    ignoresBudgets: z.literal(true).optional(),
    byHook: z.object({ nowMs: z.number() }).optional(),
  }),
  z.object({
    kind: z.literal("remove_node"),
    nodeId: nodeIdSchema,
    onlyIfUnused: z.boolean().optional(),
    releasesHost: z.literal(true).optional(),
  }),
  z.object({
    kind: z.literal("label_node"),
    nodeId: nodeIdSchema,
    labels: z.record(labelName, labelValue.nullable()),
  }),
  z.object({ kind: z.literal("recover"), lost: z.array(nodeIdSchema).max(10_000) }),
  restoreCommandSchema,
  dropReplacedDataSchema,
  ...restorePointCommandSchemas,
  z.object({
    kind: z.literal("lock_volumes"),
    lock: z.object({
      id: z.string().max(64),
      holder: nodeIdSchema,
      volumes: z.array(z.string()),
      nodes: z.array(nodeIdSchema),
      purpose: z.string(),
    }),
  }),
  z.object({
    kind: z.literal("unlock_volumes"),
    id: z.string().max(64),
    home: nodeIdSchema.optional(),
    standsInFor: nodeIdSchema.optional(),
  }),
  z.object({ kind: z.literal("forget_volume"), volume: z.string(), nodeId: nodeIdSchema }),
  z.object({ kind: z.literal("put_token"), token: tokenSchema }),
  z.object({ kind: z.literal("revoke_token"), tokenId: z.string() }),
  z.object({
    kind: z.literal("put_services"),
    specs: z.array(serviceSpecSchema),
    remove: z.array(serviceKeySchema).optional(),
    restart: z.array(serviceKeySchema).optional(),
    rerun: z.array(serviceKeySchema).optional(),
    finished: z.array(finishedServiceSchema).optional(),
    values: z.array(versionReferenceSchema).optional(),
    release: releaseOriginSchema.optional(),
    endsRestore: restoreSchema.optional(),
    onlyNew: z.boolean().optional(),
    nowMs: z.number(),
    expected: expectedSchema,
  }),
  z.object({
    kind: z.literal("scale_service"),
    service: serviceKeySchema,
    replicas: z.number().int().min(0).max(10_000),
    nowMs: z.number(),
    expected: expectedSchema,
  }),
  z.object({
    kind: z.literal("autoscale_service"),
    service: serviceKeySchema,
    basedOn: z.number(),
    replicas: z.int().nonnegative(),
    reason: z.string().max(1_000),
    ports: z
      .record(z.enum(["tcp", "udp"]), z.array(z.int().min(1).max(65_535)).max(maxListeningPorts))
      .optional(),
  }),
  z.object({
    kind: z.literal("remove_services"),
    services: z.array(serviceKeySchema),
    expected: expectedSchema,
  }),
  z.object({
    kind: z.literal("remove_namespace"),
    namespace: namespaceSchema,
    expected: expectedSchema,
  }),
  z.object({ kind: z.literal("bind_volume"), taskId: taskIdSchema, volume: z.string() }),
  z.object({
    kind: z.literal("set_quota"),
    namespace: namespaceSchema,
    quota: z.object({
      cpuMillis: z.int().nonnegative().optional(),
      memoryBytes: z.int().nonnegative().optional(),
      tasks: z.int().nonnegative().optional(),
      services: z.int().nonnegative().optional(),
    }),
  }),
  z.object({
    kind: z.literal("update_tasks"),
    basedOn: z.record(z.string(), z.number()),
    create: z.array(taskSchema),
    stop: z.array(stopSchema),
    forget: z.array(taskIdSchema),
    rollouts: z.array(
      z.object({
        service: serviceKeySchema,
        state: z.enum(["normal", "paused", "rolled_back"]),
        progress: z.enum(["progressing", "stalled", "complete"]).optional(),
        promoted: z.number().int().positive().optional(),
        cause: z.enum(["failed", "canary", "asked"]).optional(),
        forgivenRestarts: z.record(taskIdSchema, z.number().int().nonnegative()).optional(),
        atMs: z.number().optional(),
      }),
    ),
    traffic: z
      .array(
        z.object({
          service: serviceKeySchema,
          revision: z.number().int().positive(),
          atMs: z.number(),
        }),
      )
      .optional(),
    runs: z.array(z.object({ service: serviceKeySchema, change: runChangeSchema })).optional(),
    results: z.array(z.object({ id: taskIdSchema, result: resultSchema })).optional(),
    releases: releaseProgressSchema.optional(),
    remove: z.array(serviceKeySchema).optional(),
  }),
  z.object({
    kind: z.literal("roll_back_service"),
    service: serviceKeySchema,
    revision: z.number().int().positive().optional(),
    force: z.literal(true).optional(),
    nowMs: z.number(),
    expected: expectedSchema,
  }),
  z.object({
    kind: z.literal("steer_service"),
    service: serviceKeySchema,
    action: z.enum(["restart", "stop", "start"]),
    nowMs: z.number(),
    expected: expectedSchema,
  }),
  z.object({
    kind: z.literal("steer_rollout"),
    service: serviceKeySchema,
    action: z.enum(["pause", "resume"]),
    nowMs: z.number(),
    expected: expectedSchema,
  }),
  ...valueCommandSchemas,
  ...httpsCommandSchemas,
  ...ownerCommandSchemas,
  ...objectCommandSchemas,
  ...schedulingCommandSchemas,
  ...storageCommandSchemas,
  clusterBackupCommandSchema,
  ...keyCommandSchemas,
  ...automationCommandSchemas,
  recordAlertsSchema,
  ...groupCommandSchemas,
  auditCommandSchema,
  z.object({ kind: z.literal("trigger_job"), service: serviceKeySchema, nowMs: z.number() }),
  z.object({
    kind: z.literal("suspend_schedule"),
    service: serviceKeySchema,
    isSuspended: z.boolean(),
    nowMs: z.number(),
  }),
]);

/** Returns an error if a command must not enter the log. Every node would skip a malformed one. */
export function validateProposal(command: Command): string | undefined {
  const invalidName = validateNames(command);
  if (invalidName !== undefined) return invalidName;
  const { problem } = parseCommand(command);
  return problem && `The command \`${command.kind}\` is invalid at ${problem}`;
}

/**
 * Returns an error if a command would introduce a name that is invalid in a key, which would make
 * later commands about it unreadable. The schemas cannot check this: they also decode existing
 * logs, and all versions must agree on those.
 */
function validateNames(command: Command): string | undefined {
  switch (command.kind) {
    case "put_services":
      return command.specs
        .map(({ namespace, name }) => validateNamespaceName(namespace) ?? validateServiceName(name))
        .find((problem) => problem !== undefined);
    case "put_object":
      return (
        command.spec && validateNames({ kind: "put_services", specs: [command.spec], nowMs: 0 })
      );
    case "set_quota":
      return validateNamespaceName(command.namespace);
    default:
      return undefined;
  }
}

/** The metadata stored with a command in the log. */
export type EntryMetadata = {
  /** The proposer's wall-clock time, for display only. */
  readonly atMs?: number | undefined;
  /** Absent for internal commands and requests over the local socket. */
  readonly authority?: Authority | undefined;
  /** The actor, for the audit log and events. Absent if a daemon proposed the command itself. */
  readonly asker?: Actor | undefined;
};

export function encodeCommand(
  command: Command,
  atMs?: number,
  authority?: EntryMetadata["authority"],
  actor?: Actor,
): Uint8Array {
  return packr.pack({
    ...command,
    ...(atMs === undefined ? {} : { atMs }),
    ...(authority === undefined ? {} : { authority }),
    ...(actor === undefined ? {} : { asker: actor }),
  });
}

/** Returns undefined unless the bytes are a command that this version understands. */
export function decodeCommand(bytes: Uint8Array): Command | undefined {
  return decodeEntry(bytes)?.command;
}

const metadataSchema = z.object({
  atMs: z.number().nonnegative().optional().catch(undefined),
  authority: z
    .union([
      z.object({ tokenId: z.string().max(64), nowMs: z.number() }),
      z.object({ name: z.string(), commit: z.string(), generation: z.number(), term: z.number() }),
      z.object({ taskId: taskIdSchema }),
    ])
    .optional(),
  asker: actorSchema.optional().catch(undefined),
});

/** Decodes a command and its metadata. */
export function decodeEntry(
  bytes: Uint8Array,
): ({ readonly command: Command } & EntryMetadata) | undefined {
  let value: unknown;
  try {
    value = packr.unpack(bytes);
  } catch {
    return undefined;
  }
  const { command } = parseCommand(value);
  if (command === undefined) return undefined;
  const metadata = metadataSchema.safeParse(value);
  return metadata.success ? { command, ...metadata.data } : { command };
}

/** Says why `decodeEntry` cannot decode an entry. */
export function describeUndecodable(bytes: Uint8Array): string {
  try {
    return parseCommand(packr.unpack(bytes)).problem ?? "unknown cause";
  } catch {
    return "it is not MessagePack";
  }
}

/** Returns a command as this version decodes it, or says where it is malformed. */
export function parseCommand(value: unknown): {
  readonly command?: Command;
  readonly problem?: string;
} {
  const parsed = commandSchema.safeParse(value);
  if (parsed.success) return { command: withoutUndefined(parsed.data) as Command };
  const problems = parsed.error.issues.map(({ path, message }) => `${path.join(".")}: ${message}`);
  return { problem: problems[0] ?? parsed.error.message };
}

/** zod keeps optional keys that are `undefined`, but the model requires them to be absent. */
function withoutUndefined(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutUndefined);
  if (typeof value !== "object" || value === null) return value;
  const entries = Object.entries(value).filter(([, each]) => each !== undefined);
  return Object.fromEntries(entries.map(([key, each]) => [key, withoutUndefined(each)]));
}
