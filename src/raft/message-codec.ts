// Encodes Raft messages as msgpack frames and validates the frames that peers send.

import { z } from "zod";
import { PeerCodec } from "../transport/index.ts";
import { configurationToWire } from "./configuration.ts";
import { assertEntriesContiguous, entryToWire } from "./entry-codec.ts";
import type { PeerMessage } from "./message.ts";
import { forwardedProposalsSchema } from "./proposal.ts";
import { malformedMessageError, RaftError } from "./raft-error.ts";
import { entries, entryId, natural, position, snapshotMeta } from "./wire-schemas.ts";

/** The frame size limit of the peer network. */
export const maxRaftFrameBytes = 4 * 2 ** 20;
const maxMessagesPerFrame = 4_096;
const maxRoundIdLength = 64;
/** Truncates logged validation errors, which can quote keys of any length from the peer. */
const maxErrorLength = 120;

/** Enough for 4 MiB of empty entries at five values each. */
const packr = new PeerCodec({ maxValues: 2 ** 20 });

const roundId = z.string().max(maxRoundIdLength);

const messageSchema = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.literal("pre_vote_request"), term: position, lastEntry: entryId }),
  z.strictObject({ kind: z.literal("pre_vote_response"), term: position, isGranted: z.boolean() }),
  z.strictObject({
    kind: z.literal("vote_request"),
    term: position,
    lastEntry: entryId,
    isTransfer: z.boolean(),
  }),
  z.strictObject({ kind: z.literal("vote_response"), term: position, isGranted: z.boolean() }),
  z.strictObject({
    kind: z.literal("append_request"),
    term: position,
    previous: entryId,
    entries,
    commitIndex: position,
  }),
  z.strictObject({ kind: z.literal("append_accepted"), term: position, matchIndex: position }),
  z.strictObject({
    kind: z.literal("append_rejected"),
    term: position,
    rejectedIndex: position,
    hint: entryId,
  }),
  z.strictObject({
    kind: z.literal("heartbeat"),
    term: position,
    commitIndex: position,
    readContext: natural,
  }),
  z.strictObject({ kind: z.literal("heartbeat_response"), term: position, readContext: natural }),
  z.strictObject({
    kind: z.literal("snapshot_offer"),
    term: position,
    meta: snapshotMeta,
    bytes: natural,
  }),
  z.strictObject({ kind: z.literal("timeout_now"), term: position }),
  forwardedProposalsSchema,
  z.strictObject({ kind: z.literal("read_request"), round: roundId }),
  z.strictObject({
    kind: z.literal("read_answer"),
    round: roundId,
    index: position.nullable(),
  }),
]);

/** Encodes one message for {@link encodeFrame}. */
export function encodeRaftMessage(message: PeerMessage): Uint8Array {
  return new Uint8Array(packr.pack(toWire(message)));
}

/** Joins encoded messages into a frame. The caller enforces the frame size limit. */
export function encodeRaftFrame(messages: readonly Uint8Array[]): Uint8Array {
  const header = arrayHeader(messages.length);
  const size = messages.reduce((sum, { byteLength }) => sum + byteLength, header.length);
  const frame = new Uint8Array(size);
  frame.set(header);
  let offset = header.length;
  for (const message of messages) {
    frame.set(message, offset);
    offset += message.byteLength;
  }
  return frame;
}

/** Decodes a frame from a peer. @throws RaftError `malformed_message`, `too_large`. */
export function decodeRaftFrame(frame: Uint8Array): readonly PeerMessage[] {
  if (frame.byteLength > maxRaftFrameBytes) {
    throw new RaftError(
      "too_large",
      `A Raft frame exceeds the limit of ${maxRaftFrameBytes} bytes. If this persists, check that all nodes run the same version.`,
    );
  }
  let unpacked: unknown;
  try {
    unpacked = packr.unpack(frame);
  } catch (cause) {
    throw malformedMessageError("A peer sent invalid msgpack.", { cause });
  }
  if (!Array.isArray(unpacked) || unpacked.length > maxMessagesPerFrame) {
    const text = `Expected a list of at most ${maxMessagesPerFrame} messages from the peer.`;
    throw malformedMessageError(text);
  }
  return unpacked.map(parseMessage);
}

/** Validates one message and throws on the first error. */
function parseMessage(value: unknown, position: number): PeerMessage {
  const parsed = messageSchema.safeParse(value);
  if (!parsed.success) {
    const [problem] = parsed.error.issues;
    const where = `${[position, ...(problem?.path ?? [])].join(".")}: ${problem?.message}`;
    const text = `A peer sent an invalid message at ${where.slice(0, maxErrorLength)}.`;
    throw malformedMessageError(text);
  }
  const message = parsed.data;
  if (message.kind === "append_request") {
    assertEntriesContiguous(message.previous, message.entries, { maxTerm: message.term });
  }
  return message;
}

function toWire(message: PeerMessage): unknown {
  if (message.kind === "append_request") {
    return { ...message, entries: message.entries.map(entryToWire) };
  }
  if (message.kind === "snapshot_offer") {
    const configuration = configurationToWire(message.meta.configuration);
    return { ...message, meta: { ...message.meta, configuration } };
  }
  return message;
}

/** The msgpack header of an array of up to 65,535 elements. */
function arrayHeader(length: number): Uint8Array {
  return Uint8Array.of(0xdc, length >> 8, length & 0xff);
}
