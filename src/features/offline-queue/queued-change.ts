// Queued changes: their type, version preconditions and on-disk encoding.

import { Packr } from "msgpackr";
import { z } from "zod";
import { type ServiceKey, splitServiceKey } from "../../lib/index.ts";
import {
  type ClusterState,
  type Command,
  decodeCommand,
  type ExpectedVersions,
  encodeCommand,
  serviceKeyOf,
  servicesIn,
} from "../../model/state/index.ts";

/** The commands that can be queued. All others fail while there is no quorum. */
export type QueueableCommand = Extract<
  Command,
  {
    readonly kind:
      | "put_services"
      | "scale_service"
      | "remove_services"
      | "remove_namespace"
      | "roll_back_service"
      | "steer_service";
  }
>;

/** Why the cluster rejected a change. The change is kept for the user to retry or cancel. */
export type QueueRefusal = { readonly code: string; readonly message: string };

/** A submitted change that is not committed yet. */
export type QueuedChange = {
  /** A per-node sequence number, never reused. */
  readonly number: number;
  /** The Raft deduplication id. It is the same in every attempt, so the change is applied once. */
  readonly proposalId: string;
  readonly author: string;
  /** The address of the author's client. */
  readonly from?: string | undefined;
  /** When the change was queued; wall clock, ms. */
  readonly takenAtMs: number;
  readonly command: QueueableCommand;
  /** Absent while the change is waiting. */
  readonly refusal?: QueueRefusal;
};

/** The content of the queue file. `intents` is the stored name of the queued changes. */
export type StoredQueue = { readonly next: number; readonly changes: readonly QueuedChange[] };

export const emptyQueue: StoredQueue = { next: 1, changes: [] };

const kinds: Readonly<Record<QueueableCommand["kind"], true>> = {
  put_services: true,
  scale_service: true,
  remove_services: true,
  remove_namespace: true,
  roll_back_service: true,
  steer_service: true,
};

export function isQueueableCommand(command: Command): command is QueueableCommand {
  return Object.hasOwn(kinds, command.kind);
}

/**
 * Returns the services that a command affects. For a namespace, those it had when the command was
 * queued.
 */
export function affectedServices(command: QueueableCommand): readonly ServiceKey[] {
  switch (command.kind) {
    case "put_services":
      return command.specs.map(serviceKeyOf);
    case "remove_services":
      return command.services;
    case "remove_namespace":
      return Object.keys(command.expected ?? {}) as ServiceKey[];
    default:
      return [command.service];
  }
}

export function affectedNamespaces(command: QueueableCommand): ReadonlySet<string> {
  if (command.kind === "remove_namespace") return new Set([command.namespace]);
  return new Set(affectedServices(command).map((key) => splitServiceKey(key).namespace));
}

/** Adds the current service versions as preconditions, unless the command already has some. */
export function withVersionPreconditions(
  command: QueueableCommand,
  state: ClusterState,
): QueueableCommand {
  if (command.expected !== undefined) return command;
  const keys =
    command.kind === "remove_namespace"
      ? servicesIn(state, command.namespace)
      : affectedServices(command);
  const versions = keys.map((key): [string, readonly number[]] => [
    key,
    [state.services.get(key)?.version ?? 0],
  ]);
  return { ...command, expected: Object.fromEntries(versions) };
}

/**
 * Updates a later change's preconditions after `committed` was applied at `index`. The later change
 * was queued on top of it, so it expects the resulting versions.
 */
export function rebaseQueuedChange(
  later: QueuedChange,
  committed: QueueableCommand,
  index: number,
): QueuedChange {
  const { expected } = later.command;
  if (expected === undefined) return later;
  const changed: Record<string, readonly number[]> = {};
  for (const key of affectedServices(committed)) {
    const versions = expected[key] ?? (removesNamespaceOf(later.command, key) ? [0] : undefined);
    if (versions !== undefined) changed[key] = versionsAfter(versions, committed, index);
  }
  if (Object.keys(changed).length === 0) return later;
  const next: ExpectedVersions = { ...expected, ...changed };
  return { ...later, command: { ...later.command, expected: next } };
}

/** Removing a namespace also covers services that did not exist when the removal was queued. */
function removesNamespaceOf(command: QueueableCommand, key: ServiceKey): boolean {
  return (
    command.kind === "remove_namespace" && splitServiceKey(key).namespace === command.namespace
  );
}

/** The old versions stay valid, because a command that changes nothing keeps the version. */
function versionsAfter(
  versions: readonly number[],
  { kind }: QueueableCommand,
  index: number,
): readonly number[] {
  if (kind === "remove_services" || kind === "remove_namespace") return [0];
  return [...versions.filter((version) => version > 0), index];
}

const packr = new Packr({ useRecords: false });
const formatVersion = 1;

const storedSchema = z.object({
  formatVersion: z.literal(formatVersion),
  next: z.int().positive(),
  intents: z.array(
    z.object({
      number: z.int().positive(),
      proposalId: z.string().min(1).max(64),
      author: z.string().max(256),
      from: z.string().max(256).optional(),
      takenAtMs: z.number(),
      command: z.custom<Uint8Array>((value) => value instanceof Uint8Array),
      refusal: z.object({ code: z.string(), message: z.string() }).optional(),
    }),
  ),
});

export function encodeQueue({ next, changes }: StoredQueue): Uint8Array {
  const stored = changes.map((change) => ({ ...change, command: encodeCommand(change.command) }));
  return new Uint8Array(packr.pack({ formatVersion, next, intents: stored }));
}

/** Returns undefined if this version cannot decode the bytes. */
export function decodeQueue(bytes: Uint8Array): StoredQueue | undefined {
  let value: unknown;
  try {
    value = packr.unpack(bytes);
  } catch {
    return undefined;
  }
  const parsed = storedSchema.safeParse(value);
  if (!parsed.success) return undefined;
  const changes: QueuedChange[] = [];
  for (const { command: encoded, refusal, ...rest } of parsed.data.intents) {
    const command = decodeCommand(encoded);
    if (command === undefined || !isQueueableCommand(command)) return undefined;
    changes.push({ ...rest, command, ...(refusal === undefined ? {} : { refusal }) });
  }
  return { next: parsed.data.next, changes };
}
