// Wire format of gossip messages, pings and anti-entropy syncs.

import { z } from "zod";
import { type NodeId, nodeId } from "../lib/index.ts";
import { PeerCodec } from "../transport/index.ts";
import type { Claim } from "./member-table.ts";
import type { Patch } from "./patch.ts";
import type { RecordId, StateRecord } from "./record-table.ts";
import { maxSlowdown } from "./slowdown.ts";

const packr = new PeerCodec({ maxValues: 2 ** 18 });

/** Enough for a node with over a thousand tasks, and small enough to fit in one sync. */
export const maxRecordBytes = 512 * 1024;
const maxSignatureBytes = 64;
const maxMembers = 10_000;

const node = z.string().min(1).max(128).transform(nodeId);
const counter = z.number().int().nonnegative();
/** Capped, so that no member can postpone failure detection for longer. */
const slowdown = z
  .number()
  .min(1)
  .transform((factor) => Math.min(factor, maxSlowdown));

const claim = z.object({
  nodeId: node,
  status: z.enum(["alive", "suspect", "failed", "left"]),
  incarnation: counter,
  isGone: z.boolean().optional(),
  slowdown: slowdown.optional(),
});
const recordId = z.object({ owner: node, epoch: counter, version: counter });
const anyRecord = recordId.extend({
  body: z.instanceof(Uint8Array),
  signature: z.instanceof(Uint8Array),
});
const isSmallEnough = ({ body, signature }: Pick<StateRecord, "body" | "signature">) =>
  body.length <= maxRecordBytes && signature.length <= maxSignatureBytes;
const record = anyRecord.refine(isSmallEnough);

/** Unknown fields from a newer version are dropped, not rejected. */
const messageSchema = z.discriminatedUnion("kind", [
  z.object({ kind: z.literal("claims"), claims: z.array(claim).max(maxMembers) }),
  z.object({ kind: z.literal("record"), record }),
  z.object({
    kind: z.literal("delta"),
    epoch: counter,
    base: counter,
    version: counter,
    patch: z.array(z.union([z.tuple([counter, counter]), z.instanceof(Uint8Array)])),
    signature: z.instanceof(Uint8Array),
  }),
  /** A record too large to publish, which receivers fetch. */
  z.object({ kind: z.literal("announce"), id: recordId }),
]);

const pingSchema = z.object({
  incarnation: counter,
  about: claim.optional(),
  slowdown: slowdown.optional(),
});
const indirectSchema = z.object({ target: node, slowdown: slowdown.optional() });
const syncSchema = z.object({
  about: z.array(node).max(maxMembers).optional(),
  claims: z.array(claim).max(maxMembers),
  digest: z.array(recordId).max(maxMembers),
  // Skip an oversized record instead of failing the whole sync.
  records: z
    .array(anyRecord)
    .max(maxMembers)
    .transform((records) => records.filter(isSmallEnough)),
});

const fetchResponseSchema = z.object({ record: record.optional() });

/**
 * A record of the message's author, as a patch to its version `base` of the same epoch. The
 * signature is that of the whole record, so a receiver can relay what it has rebuilt.
 */
export type RecordDelta = Omit<StateRecord, "owner" | "body"> & {
  readonly kind: "delta";
  readonly base: number;
  readonly patch: Patch;
};

type FetchResponse = { readonly record?: StateRecord | undefined };

export type GossipMessage =
  | RecordDelta
  | { readonly kind: "claims"; readonly claims: readonly Claim[] }
  | { readonly kind: "record"; readonly record: StateRecord }
  | { readonly kind: "announce"; readonly id: RecordId };

/** `about` is the sender's claim about the receiver, which lets the receiver refute it. */
export type Ping = {
  readonly incarnation: number;
  readonly about?: Claim | undefined;
  /** The sender's own slowdown, if it has one. */
  readonly slowdown?: number | undefined;
};
type IndirectPing = z.input<typeof indirectSchema>;
export type GossipSync = {
  /** Limits the sync to these members. */
  readonly about?: readonly NodeId[] | undefined;
  readonly claims: readonly Claim[];
  readonly digest: readonly RecordId[];
  readonly records: readonly StateRecord[];
};

export function encodeGossip(
  value: GossipMessage | Ping | GossipSync | RecordId | FetchResponse | IndirectPing,
): Uint8Array {
  return packr.pack(value);
}

/** Returns undefined for a malformed message. */
export function decodeGossipMessage(bytes: Uint8Array): GossipMessage | undefined {
  try {
    return messageSchema.parse(packr.unpack(bytes));
  } catch {
    return undefined;
  }
}

/** The request decoders throw on malformed input, so that the caller receives the error. */
export function decodePing(bytes: Uint8Array): Ping {
  return pingSchema.parse(packr.unpack(bytes));
}

export function decodeIndirect(bytes: Uint8Array): z.infer<typeof indirectSchema> {
  return indirectSchema.parse(packr.unpack(bytes));
}

export function decodeSync(bytes: Uint8Array): GossipSync {
  return syncSchema.parse(packr.unpack(bytes));
}

/** A fetch names the record that the caller holds, and returns a newer one of the same owner. */
export function decodeFetchRequest(bytes: Uint8Array): RecordId {
  return recordId.parse(packr.unpack(bytes));
}

export function decodeFetchResponse(bytes: Uint8Array): FetchResponse {
  return fetchResponseSchema.parse(packr.unpack(bytes));
}
