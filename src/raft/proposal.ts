// Wire format of proposals, and of the requests that followers send to the leader.

import { z } from "zod";
import { PeerCodec } from "../transport/index.ts";
import { malformedMessageError, RaftError } from "./raft-error.ts";
import { natural, position } from "./wire-schemas.ts";

/** Size limit of one proposal, which must fit into a forwarding request of 1 MiB. */
export const maxProposalBytes = 2 ** 20 - 16 * 2 ** 10;
/** Total size limit of the proposals in one forwarding request. */
export const maxForwardBytes = 2 ** 20 - 8 * 2 ** 10;
const maxIdBytes = 64;
const maxForwarded = 4_096;

/** A proposal as stored in an entry. The unique id ensures that a retry is applied only once. */
export type Proposal = { readonly id: string; readonly data: Uint8Array };

const textEncoder = new TextEncoder();
const textDecoder = new TextDecoder("utf-8", { fatal: true });

/** Encodes a length byte, the id and the data. @throws RaftError `too_large` for an invalid id. */
export function encodeProposal({ id, data }: Proposal): Uint8Array {
  const idBytes = textEncoder.encode(id);
  if (idBytes.length === 0 || idBytes.length > maxIdBytes) {
    // It would fail to decode when applied, and the proposer would never get a result.
    const text = `A proposal id must have 1 to ${maxIdBytes} bytes, but this one has ${idBytes.length}.`;
    throw new RaftError("too_large", text);
  }
  const encoded = new Uint8Array(1 + idBytes.length + data.length);
  encoded[0] = idBytes.length;
  encoded.set(idBytes, 1);
  encoded.set(data, 1 + idBytes.length);
  return encoded;
}

/** Returns undefined if the bytes are not a valid proposal. */
export function decodeProposal(encoded: Uint8Array): Proposal | undefined {
  const idLength = encoded[0] ?? 0;
  if (idLength === 0 || idLength > maxIdBytes || encoded.length < 1 + idLength) return undefined;
  try {
    const id = textDecoder.decode(encoded.subarray(1, 1 + idLength));
    return { id, data: encoded.subarray(1 + idLength) };
  } catch {
    return undefined;
  }
}

const packr = new PeerCodec({ maxValues: 2 ** 13 });
const bytes = z.custom<Uint8Array>((value) => value instanceof Uint8Array);

export const forwardedProposalsSchema = z.strictObject({
  kind: z.literal("propose"),
  proposals: z.array(bytes).max(maxForwarded),
});

const requestSchema = z.discriminatedUnion("kind", [
  forwardedProposalsSchema,
  z.strictObject({ kind: z.literal("position") }),
  z.strictObject({
    kind: z.literal("snapshot_chunk"),
    index: position,
    term: position,
    offset: natural,
  }),
]);
const responseSchema = z.discriminatedUnion("kind", [
  z.strictObject({ kind: z.literal("accepted") }),
  z.strictObject({ kind: z.literal("position"), index: position, term: position }),
  z.strictObject({ kind: z.literal("chunk"), data: bytes }),
  z.strictObject({ kind: z.literal("refused") }),
]);

/** A request from a follower to the leader. */
export type LeaderRequest = z.infer<typeof requestSchema>;
/**
 * - `accepted`: appended to the leader's log, but not yet committed.
 * - `chunk`: part of the requested snapshot.
 * - `refused`: the node is not the leader, is busy, or lacks that snapshot.
 */
export type LeaderResponse = z.infer<typeof responseSchema>;

export function encodeLeaderRpc(value: LeaderRequest | LeaderResponse): Uint8Array {
  return new Uint8Array(packr.pack(value));
}

/** @throws RaftError `malformed_message`. */
export function decodeLeaderRequest(body: Uint8Array): LeaderRequest {
  const request = parse(requestSchema, body);
  const isReadable =
    request.kind !== "propose" || request.proposals.every((p) => decodeProposal(p) !== undefined);
  if (!isReadable) throw malformedMessageError("A peer forwarded a malformed proposal.");
  return request;
}

/** @throws RaftError `malformed_message`. */
export function decodeLeaderResponse(body: Uint8Array): LeaderResponse {
  return parse(responseSchema, body);
}

function parse<Value>(schema: z.ZodType<Value>, body: Uint8Array): Value {
  try {
    return schema.parse(packr.unpack(body));
  } catch (cause) {
    throw malformedMessageError("Cannot decode a peer's request or response.", {
      cause,
    });
  }
}
