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
  keyOf,
  servicesIn,
} from "../../model/state/index.ts";

/** The commands that can be queued. All others fail while there is no quorum. */
export type IntentCommand = Extract<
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
export type Refusal = { readonly code: string; readonly message: string };

/** A submitted change that is not committed yet. */
export type Intent = {
  /** A per-node sequence number, never reused. */
  readonly number: number;
  /** The Raft deduplication id. It is the same in every attempt, so the change is applied once. */
  readonly proposalId: string;
  readonly author: string;
  /** The address of the author's client. */
  readonly from?: string | undefined;
  /** When the change was queued; wall clock, ms. */
  readonly takenAtMs: number;
  readonly command: IntentCommand;
  /** Absent while the change is waiting. */
  readonly refusal?: Refusal;
};

/** The content of the queue file. `intents` is the stored name of the queued changes. */
export type StoredIntents = { readonly next: number; readonly intents: readonly Intent[] };

export const noIntents: StoredIntents = { next: 1, intents: [] };

const kinds: Readonly<Record<IntentCommand["kind"], true>> = {
  put_services: true,
  scale_service: true,
  remove_services: true,
  remove_namespace: true,
  roll_back_service: true,
  steer_service: true,
};

export function isIntentCommand(command: Command): command is IntentCommand {
  return Object.hasOwn(kinds, command.kind);
}

/**
 * Returns the services that a command affects. For a namespace, those it had when the command was
 * queued.
 */
export function servicesOf(command: IntentCommand): readonly ServiceKey[] {
  switch (command.kind) {
    case "put_services":
      return command.specs.map(keyOf);
    case "remove_services":
      return command.services;
    case "remove_namespace":
      return Object.keys(command.expected ?? {}) as ServiceKey[];
    default:
      return [command.service];
  }
}

export function namespacesOf(command: IntentCommand): ReadonlySet<string> {
  if (command.kind === "remove_namespace") return new Set([command.namespace]);
  return new Set(servicesOf(command).map((key) => splitServiceKey(key).namespace));
}

/** Adds the current service versions as preconditions, unless the command already has some. */
export function expecting(command: IntentCommand, state: ClusterState): IntentCommand {
  if (command.expected !== undefined) return command;
  const keys =
    command.kind === "remove_namespace"
      ? servicesIn(state, command.namespace)
      : servicesOf(command);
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
export function following(later: Intent, done: IntentCommand, index: number): Intent {
  const { expected } = later.command;
  if (expected === undefined) return later;
  const changed: Record<string, readonly number[]> = {};
  for (const key of servicesOf(done)) {
    const versions = expected[key] ?? (isWithin(later.command, key) ? [0] : undefined);
    if (versions !== undefined) changed[key] = versionsAfter(versions, done, index);
  }
  if (Object.keys(changed).length === 0) return later;
  const next: ExpectedVersions = { ...expected, ...changed };
  return { ...later, command: { ...later.command, expected: next } };
}

/** Removing a namespace also covers services that did not exist when the removal was queued. */
function isWithin(command: IntentCommand, key: ServiceKey): boolean {
  return (
    command.kind === "remove_namespace" && splitServiceKey(key).namespace === command.namespace
  );
}

/** The old versions stay valid, because a command that changes nothing keeps the version. */
function versionsAfter(
  versions: readonly number[],
  { kind }: IntentCommand,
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

export function encodeIntents({ next, intents }: StoredIntents): Uint8Array {
  const stored = intents.map((intent) => ({ ...intent, command: encodeCommand(intent.command) }));
  return new Uint8Array(packr.pack({ formatVersion, next, intents: stored }));
}

/** Returns undefined if this version cannot decode the bytes. */
export function decodeIntents(bytes: Uint8Array): StoredIntents | undefined {
  let value: unknown;
  try {
    value = packr.unpack(bytes);
  } catch {
    return undefined;
  }
  const parsed = storedSchema.safeParse(value);
  if (!parsed.success) return undefined;
  const intents: Intent[] = [];
  for (const { command: encoded, refusal, ...rest } of parsed.data.intents) {
    const command = decodeCommand(encoded);
    if (command === undefined || !isIntentCommand(command)) return undefined;
    intents.push({ ...rest, command, ...(refusal === undefined ? {} : { refusal }) });
  }
  return { next: parsed.data.next, intents };
}
