// Wire format of the log feed: the stream of committed entries from a replication source to a log
// follower.

import { z } from "zod";
import { type NodeId, nodeId } from "../../lib/index.ts";
import { PeerCodec } from "../../transport/index.ts";
import { configurationToWire } from "../configuration.ts";
import { assertEntriesContiguous, entryToWire } from "../entry-codec.ts";
import type { Entry, EntryId, SnapshotMeta } from "../log-storage.ts";
import { malformedMessageError, RaftError } from "../raft-error.ts";
import { entries, entryId, natural, position, snapshotMeta } from "../wire-schemas.ts";

/** Fits 1 MiB of entries, or one larger entry, plus the other fields. */
export const maxFeedFrameBytes = 2 * 2 ** 20;
/** Generous limit for a subscription frame. */
const maxFollowFrameBytes = 256;
/** Maximum number of alternatives that a full source suggests. */
export const maxRedirects = 16;
const maxNodeIdLength = 128;

/** The source's view of the term and its leader, sent in every `entries` frame. */
export type FeedHeartbeat = {
  readonly term: number;
  readonly leader: { readonly node: NodeId; readonly ageMs: number } | undefined;
  /** Maximum interval between frames from the source. */
  readonly heartbeatMs: number;
};

/**
 * A frame from a replication source. Every kind except `entries` ends the stream.
 *
 * - `entries`: committed entries directly after `previous`. A heartbeat if empty.
 * - `snapshot`: the entries are compacted. Fetch this snapshot and subscribe again.
 * - `redirect`: the source is full. Try one of these nodes.
 * - `behind`: the source is behind the subscriber, or is partitioned itself.
 * - `diverged`: the source committed a different entry at the subscriber's position.
 */
export type FeedFrame =
  | (FeedHeartbeat & {
      readonly kind: "entries";
      readonly previous: EntryId;
      readonly entries: readonly Entry[];
      readonly commitIndex: number;
    })
  | {
      readonly kind: "snapshot";
      readonly term: number;
      readonly meta: SnapshotMeta;
      readonly bytes: number;
    }
  | { readonly kind: "redirect"; readonly nodes: readonly NodeId[] }
  | { readonly kind: "behind" }
  | { readonly kind: "diverged" };

/** Enough for 2 MiB of empty entries at five values each. */
const packr = new PeerCodec({ maxValues: 2 ** 19 });
const node = z.string().min(1).max(maxNodeIdLength).transform(nodeId);

const followSchema = z.strictObject({ kind: z.literal("follow"), index: position, term: position });

const frameSchema = z.discriminatedUnion("kind", [
  z.strictObject({
    kind: z.literal("entries"),
    term: position,
    // The key is always present: the hint is either complete or null.
    leader: z
      .tuple([node, natural])
      .transform(([name, ageMs]) => ({ node: name, ageMs }))
      .nullable()
      .transform((leader) => leader ?? undefined),
    heartbeatMs: z.int().min(1).max(60_000),
    previous: entryId,
    entries,
    commitIndex: position,
  }),
  z.strictObject({
    kind: z.literal("snapshot"),
    term: position,
    meta: snapshotMeta,
    bytes: natural,
  }),
  z.strictObject({ kind: z.literal("redirect"), nodes: z.array(node).max(maxRedirects) }),
  z.strictObject({ kind: z.literal("behind") }),
  z.strictObject({ kind: z.literal("diverged") }),
]);

/** Encodes a subscription that starts after the subscriber's last committed entry. */
export function encodeFollow({ index, term }: EntryId): Uint8Array {
  return new Uint8Array(packr.pack({ kind: "follow", index, term }));
}

/** @throws RaftError `malformed_message`, `too_large`. */
export function decodeFollow(frame: Uint8Array): EntryId {
  const { index, term } = parse(followSchema, frame, maxFollowFrameBytes);
  return { index, term };
}

export function encodeFeed(frame: FeedFrame): Uint8Array {
  return new Uint8Array(packr.pack(toWire(frame)));
}

/** @throws RaftError `malformed_message`, `too_large`. */
export function decodeFeed(bytes: Uint8Array): FeedFrame {
  const frame = parse(frameSchema, bytes, maxFeedFrameBytes);
  if (frame.kind === "entries") checkEntries(frame);
  if (frame.kind === "snapshot" && frame.meta.term > frame.term) {
    throw malformedMessageError("A replication source offered a snapshot from a future term.");
  }
  return frame;
}

/** Checks that a frame holds only contiguous, committed entries. */
function checkEntries({
  previous,
  entries,
  term,
  commitIndex,
}: Extract<FeedFrame, { readonly kind: "entries" }>): void {
  assertEntriesContiguous(previous, entries, { maxTerm: term });
  const { index } = entries.at(-1) ?? previous;
  if (index > commitIndex) {
    throw malformedMessageError(`A replication source sent uncommitted entry ${index}.`);
  }
}

function parse<Value>(schema: z.ZodType<Value>, frame: Uint8Array, maxBytes: number): Value {
  if (frame.byteLength > maxBytes) {
    throw new RaftError(
      "too_large",
      `A log feed frame exceeds the limit of ${maxBytes} bytes. The follower subscribes again automatically.`,
    );
  }
  try {
    return schema.parse(packr.unpack(frame));
  } catch (cause) {
    throw malformedMessageError("Cannot decode a log feed frame.", { cause });
  }
}

function toWire(frame: FeedFrame): unknown {
  if (frame.kind === "entries") {
    const { leader } = frame;
    return {
      ...frame,
      leader: leader === undefined ? null : [leader.node, leader.ageMs],
      entries: frame.entries.map(entryToWire),
    };
  }
  if (frame.kind === "snapshot") {
    const configuration = configurationToWire(frame.meta.configuration);
    return { ...frame, meta: { ...frame.meta, configuration } };
  }
  return frame;
}
