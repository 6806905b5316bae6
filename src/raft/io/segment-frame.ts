import { crc32 } from "node:zlib";
import { assert, assertNever, nodeId } from "../../lib/index.ts";
import type { Entry, EntryId, HardState } from "../log-storage.ts";
import { wordBytes } from "./segment-mask.ts";

/*
 * On-disk format of the frames in a log segment. Numbers are little-endian.
 *
 *   frame   = magic u32 | body bytes u32 | sequence u48 | 0 u16 | header CRC u32 | CRC u32 | body | padding
 *   body    = records
 *   record  = type u8 | variant u8 | 0 u16 | data bytes u32 | index u48 | term u48 | CRC u32 | data
 *   padding = 8 to 15 zeros, up to a multiple of 8
 *
 * Each save writes one frame in one write, and only after the previous frame is durable. An invalid
 * frame followed by a later one is therefore corrupt. An invalid last frame is an unacknowledged
 * torn write if part of it is missing (`mayBeTorn`). Frames are masked on disk (segment-mask.ts);
 * this module handles unmasked bytes.
 *
 * The header CRC is seeded with the segment's nonce, so neither user data nor a frame from before
 * the file was recycled can pass for a later frame. The frame CRC covers all other bytes and is
 * seeded with the previous frame's CRC.
 *
 * The older format 1 is read-only. Its frames have no padding and no mask.
 */
export type SegmentFormat = 1 | 2;
const magics = {
  1: { number: 0x314c4b53, bytes: Buffer.from("SKL1", "latin1") },
  2: { number: 0x324c4b53, bytes: Buffer.from("SKL2", "latin1") },
} as const;
export const frameHeaderBytes = 24;
export const recordHeaderBytes = 24;
/** The format's limit. Real batches are far smaller. */
const maxBodyBytes = 2 ** 31;

const recordTypes = { entry: 1, hardState: 2, snapshot: 3 } as const;
const entryKinds = ["normal", "configuration", "empty"] as const;
const noData = new Uint8Array();

/** A record in a frame. An entry replaces those at and after its index. */
export type LogRecord =
  | { readonly kind: "entry"; readonly entry: Entry }
  | { readonly kind: "hard_state"; readonly hardState: HardState }
  /**
   * Marks the newest durable snapshot. With `replacesLog` it came from the leader: all earlier
   * entries are discarded, and the log continues after the snapshot's index.
   */
  | { readonly kind: "snapshot"; readonly id: EntryId; readonly replacesLog: boolean };

/** A frame's checksum seeds and its sequence number, which is one above the previous frame's. */
export type FrameContext = {
  readonly format: SegmentFormat;
  readonly nonce: number;
  readonly previousChecksum: number;
  readonly sequence: number;
};

type RawRecord = {
  readonly type: number;
  readonly variant: number;
  readonly id: EntryId;
  readonly data: Uint8Array;
};

function toRawRecord(record: LogRecord): RawRecord {
  switch (record.kind) {
    case "entry": {
      const { entry } = record;
      const variant = entryKinds.indexOf(entry.kind);
      return { type: recordTypes.entry, variant, id: entry, data: entry.data };
    }
    case "hard_state": {
      const { term, vote, commitIndex } = record.hardState;
      const id = { index: commitIndex, term };
      const data = vote === undefined ? noData : Buffer.from(vote, "utf8");
      return { type: recordTypes.hardState, variant: vote === undefined ? 0 : 1, id, data };
    }
    case "snapshot": {
      const { id, replacesLog } = record;
      return { type: recordTypes.snapshot, variant: replacesLog ? 1 : 0, id, data: noData };
    }
    default:
      return assertNever(record);
  }
}

function frameSize(bodyBytes: number, format: SegmentFormat): number {
  const bytes = frameHeaderBytes + bodyBytes;
  return format === 1 ? bytes : Math.ceil((bytes + wordBytes) / wordBytes) * wordBytes;
}

/** Encodes `records` as one frame. Also returns the checksum that seeds the next frame. */
export function encodeSegmentFrame(
  records: readonly LogRecord[],
  { format, nonce, previousChecksum, sequence }: FrameContext,
): { readonly data: Buffer; readonly checksum: number; readonly recordBytes: readonly number[] } {
  const raw = records.map(toRawRecord);
  const recordBytes = raw.map(({ data }) => recordHeaderBytes + data.byteLength);
  const bodyBytes = recordBytes.reduce((sum, bytes) => sum + bytes, 0);
  assert(bodyBytes < maxBodyBytes, "a batch fits a frame");
  const frame = Buffer.allocUnsafe(frameSize(bodyBytes, format));
  let offset = frameHeaderBytes;
  for (const record of raw) offset = writeRecord(frame, offset, record);
  frame.fill(0, offset);
  frame.writeUInt32LE(magics[format].number, 0);
  frame.writeUInt32LE(bodyBytes, 4);
  frame.writeUIntLE(sequence, 8, 6);
  frame.writeUInt16LE(0, 14);
  frame.writeUInt32LE(headerChecksum(frame, nonce), 16);
  const checksum = frameChecksum(frame, previousChecksum);
  frame.writeUInt32LE(checksum, 20);
  return { data: frame, checksum, recordBytes };
}

/** Computes the checksum at byte 16 of a frame. */
function headerChecksum(frame: Buffer, nonce: number): number {
  return crc32(frame.subarray(0, 16), nonce);
}

/** Computes the checksum at byte 20 of a frame. */
function frameChecksum(frame: Buffer, previousChecksum: number): number {
  const before = crc32(frame.subarray(0, 20), previousChecksum);
  return crc32(frame.subarray(frameHeaderBytes), before);
}

function writeRecord(
  frame: Buffer,
  offset: number,
  { type, variant, id, data }: RawRecord,
): number {
  frame.writeUInt8(type, offset);
  frame.writeUInt8(variant, offset + 1);
  frame.writeUInt16LE(0, offset + 2);
  frame.writeUInt32LE(data.byteLength, offset + 4);
  frame.writeUIntLE(id.index, offset + 8, 6);
  frame.writeUIntLE(id.term, offset + 14, 6);
  frame.set(data, offset + recordHeaderBytes);
  const end = offset + recordHeaderBytes + data.byteLength;
  frame.writeUInt32LE(recordChecksum(frame.subarray(offset, end)), offset + 20);
  return end;
}

function recordChecksum(record: Buffer): number {
  return crc32(record.subarray(recordHeaderBytes), crc32(record.subarray(0, 20)));
}

type Header = { readonly sequence: number; readonly bytes: number; readonly bodyBytes: number };

/** Reads and verifies the header at `offset`, ignoring the body. */
export function readFrameHeader(
  segment: Buffer,
  offset: number,
  { nonce, format }: Pick<FrameContext, "nonce" | "format">,
): Header | undefined {
  if (offset + frameHeaderBytes > segment.byteLength) return undefined;
  if (segment.readUInt32LE(offset) !== magics[format].number) return undefined;
  const checksum = headerChecksum(segment.subarray(offset, offset + frameHeaderBytes), nonce);
  if (segment.readUInt32LE(offset + 16) !== checksum) return undefined;
  const bodyBytes = segment.readUInt32LE(offset + 4);
  const bytes = frameSize(bodyBytes, format);
  return { sequence: segment.readUIntLE(offset + 8, 6), bytes, bodyBytes };
}

/** Verifies the frame at `offset`. Returns undefined if it is missing, incomplete or corrupt. */
export function readSegmentFrame(
  segment: Buffer,
  offset: number,
  context: Omit<FrameContext, "sequence">,
): (Header & { readonly checksum: number }) | undefined {
  const header = readFrameHeader(segment, offset, context);
  if (header === undefined || offset + header.bytes > segment.byteLength) return undefined;
  const checksum = frameChecksum(
    segment.subarray(offset, offset + header.bytes),
    context.previousChecksum,
  );
  return segment.readUInt32LE(offset + 20) === checksum ? { ...header, checksum } : undefined;
}

/** Finds a frame after `offset` with a higher sequence number, which proves corruption. */
export function findLaterFrame(
  segment: Buffer,
  offset: number,
  { sequence, ...context }: Omit<FrameContext, "previousChecksum">,
): number | undefined {
  const magic = magics[context.format].bytes;
  let found = segment.indexOf(magic, offset);
  while (found !== -1) {
    const header = readFrameHeader(segment, found, context);
    if (header !== undefined && header.sequence > sequence) return found;
    found = segment.indexOf(magic, found + 1);
  }
  return undefined;
}

/** Reads and verifies the record at `offset`. Returns undefined if it is corrupt. */
export function readLogRecord(
  data: Buffer,
  offset: number,
): { readonly record: LogRecord; readonly bytes: number } | undefined {
  if (offset + recordHeaderBytes > data.byteLength) return undefined;
  const bytes = recordHeaderBytes + data.readUInt32LE(offset + 4);
  if (offset + bytes > data.byteLength) return undefined;
  const whole = data.subarray(offset, offset + bytes);
  if (recordChecksum(whole) !== whole.readUInt32LE(20)) return undefined;
  const record = parseRecord({
    type: whole.readUInt8(0),
    variant: whole.readUInt8(1),
    id: { index: whole.readUIntLE(8, 6), term: whole.readUIntLE(14, 6) },
    data: whole.subarray(recordHeaderBytes),
  });
  return record === undefined ? undefined : { record, bytes };
}

function parseRecord({ type, variant, id, data }: RawRecord): LogRecord | undefined {
  switch (type) {
    case recordTypes.entry: {
      const kind = entryKinds[variant];
      return kind === undefined ? undefined : { kind: "entry", entry: { ...id, kind, data } };
    }
    case recordTypes.hardState: {
      const vote = variant === 0 ? undefined : nodeId(Buffer.from(data).toString("utf8"));
      return { kind: "hard_state", hardState: { term: id.term, vote, commitIndex: id.index } };
    }
    case recordTypes.snapshot:
      return { kind: "snapshot", id, replacesLog: variant === 1 };
    default:
      return undefined;
  }
}
