import { assert } from "../../lib/index.ts";
import { type Disk, readFully, writeFully } from "./disk.ts";
import { applyMask } from "./mask.ts";
import type { Segment } from "./segment-files.ts";
import {
  findLaterFrame,
  frameHeaderBytes,
  type LogRecord,
  readFrame,
  readHeader,
  readRecord,
} from "./segment-frame.ts";
import { corruptLog } from "./storage-error.ts";
import { mayBeTorn } from "./torn-write.ts";

/** Where a record stands on disk. */
export type RecordPosition = {
  readonly segment: Segment;
  readonly offset: number;
  readonly bytes: number;
};

/** Told of every record found, in the order of writing. Its data is there during the call only. */
export type OnRecord = (record: LogRecord, position: RecordPosition) => void;

const zeros = Buffer.alloc(2 ** 16);
/** How much of a segment is in memory while it is read; more for a larger frame. */
const windowBytes = 2 ** 20;

/** Where reading a log has come to: what the next frame must follow on. */
export type Cursor = {
  readonly segment: Segment;
  readonly offset: number;
  readonly check: number;
  /** Undefined before the first frame of all, which may have any number. */
  readonly sequence: number | undefined;
};

/** Before the first frame of a segment. */
export function startOf(segment: Segment, sequence: number | undefined): Cursor {
  return { segment, offset: 0, check: segment.nonce, sequence };
}

/** Where the frame after the cursor stands. */
export function placeAfter({ segment, check, sequence }: Cursor) {
  const { format, nonce } = segment;
  return { format, nonce, previousCheck: check, sequence: (sequence ?? 0) + 1 };
}

/**
 * Reads the frames of a segment, up to where it ends or the last write was torn. Of the last
 * segment, what was torn is voided.
 * @throws StorageError `corrupt_log`.
 */
export async function scanSegment(
  segment: Segment,
  sequence: number | undefined,
  {
    disk,
    isLast,
    onRecord,
  }: { readonly disk: Disk; readonly isLast: boolean; readonly onRecord: OnRecord },
): Promise<Cursor> {
  const { path } = segment;
  const window = new SegmentWindow(disk, segment);
  let cursor = startOf(segment, sequence);
  let last: Cursor | undefined;
  for (;;) {
    const { offset } = cursor;
    const place = placeAfter(cursor);
    let frame = readFrame(window.bytes, offset - window.start, place);
    if (frame === undefined) {
      await window.moveTo(offset, place);
      frame = readFrame(window.bytes, 0, place);
    }
    if (frame === undefined) break;
    if (cursor.sequence !== undefined && frame.sequence !== cursor.sequence + 1) {
      const problem = `write ${frame.sequence} follows write ${cursor.sequence}`;
      throw corruptLog({ path, offset }, problem);
    }
    const bodyOffset = offset + frameHeaderBytes;
    replayBody(window, { segment, offset: bodyOffset, bytes: frame.bodyBytes }, onRecord);
    last = cursor;
    cursor = {
      segment,
      offset: offset + frame.bytes,
      check: frame.check,
      sequence: frame.sequence,
    };
  }
  const usedAt = await window.findUsed(cursor.offset);
  if (usedAt !== undefined) await assertTorn(disk, cursor);
  if (isLast) await settleEnd(disk, { last, end: cursor, window, usedAt });
  return cursor;
}

/**
 * The part of a segment that is looked at, without its mask. It moves over the file in the same
 * memory: fresh memory costs more than to read a file that the system has at hand.
 */
class SegmentWindow {
  /** Where in the segment it begins. */
  start = 0;
  bytes: Buffer = Buffer.alloc(0);
  readonly #disk: Disk;
  readonly #segment: Segment;
  #memory = Buffer.allocUnsafeSlow(windowBytes);

  constructor(disk: Disk, segment: Segment) {
    this.#disk = disk;
    this.#segment = segment;
  }

  /** Begins at `offset` now, and holds the whole frame there, if there is one. */
  async moveTo(offset: number, place: ReturnType<typeof placeAfter>): Promise<void> {
    await this.#read(offset, windowBytes);
    const frameBytes = readHeader(this.bytes, 0, place)?.bytes ?? 0;
    if (frameBytes > this.bytes.byteLength) await this.#read(offset, frameBytes);
  }

  /**
   * From `offset` on in steps of {@link zeros}, the first part of the segment that is more than
   * the zeros that it was filled with. Takes the window's memory.
   */
  async findUsed(offset: number): Promise<number | undefined> {
    for (let start = offset; start < this.#segment.bytes; start += this.bytes.byteLength) {
      const target = this.#memory.subarray(0, windowBytes);
      this.bytes = await readPart(this.#disk, this.#segment, { target, offset: start });
      for (let at = 0; at < this.bytes.byteLength; at += zeros.byteLength) {
        const part = this.bytes.subarray(at, at + zeros.byteLength);
        if (part.compare(zeros.subarray(0, part.byteLength)) !== 0) return start + at;
      }
    }
    return undefined;
  }

  async #read(offset: number, bytes: number): Promise<void> {
    if (bytes > this.#memory.byteLength) this.#memory = Buffer.allocUnsafeSlow(bytes);
    const target = this.#memory.subarray(0, bytes);
    this.start = offset;
    this.bytes = await readPart(this.#disk, this.#segment, { target, offset });
    const { format, mask } = this.#segment;
    if (format === 2) applyMask(this.bytes, mask, offset);
  }
}

/** Fills `target` as far as the segment goes. @throws StorageError `corrupt_log`. */
async function readPart(
  disk: Disk,
  { path, bytes, descriptor }: Segment,
  { target, offset }: { readonly target: Buffer; readonly offset: number },
): Promise<Buffer> {
  const wanted = target.subarray(0, Math.min(target.byteLength, bytes - offset));
  const part = await readFully(disk, descriptor, { target: wanted, offset });
  if (part.byteLength === wanted.byteLength) return part;
  throw corruptLog({ path, offset: offset + part.byteLength }, "it ends early");
}

/** @throws StorageError `corrupt_log`, where the log ends with damage and not with a torn write. */
async function assertTorn(disk: Disk, end: Cursor): Promise<void> {
  const { segment, offset } = end;
  const { path, bytes, format, mask } = segment;
  const place = placeAfter(end);
  const raw = await readPart(disk, segment, { target: Buffer.allocUnsafeSlow(bytes), offset: 0 });
  const written = Buffer.from(raw);
  if (format === 2) applyMask(written, mask, 0);
  const later = findLaterFrame(written, offset, place);
  if (later !== undefined) {
    throw corruptLog({ path, offset }, `a write is damaged, and a later one is at offset ${later}`);
  }
  // What stands behind a torn write of an earlier version may be anything.
  if (format === 1 || mayBeTorn(raw, offset, readHeader(written, offset, place)?.bytes)) return;
  throw corruptLog({ path, offset }, "the last write lacks nothing, but is damaged");
}

/**
 * The last frame may be in the page cache only: the process that wrote it died before it knew.
 * It counts from now on, so it is written again, durably. What is torn behind it is voided, to
 * the last byte: where the next frame goes there must be zeros, that it can be told whether it
 * is whole. They too may be in the page cache only, if a process died that wrote them.
 */
async function settleEnd(
  disk: Disk,
  {
    last,
    end,
    window,
    usedAt,
  }: {
    readonly last: Cursor | undefined;
    readonly end: Cursor;
    readonly window: SegmentWindow;
    readonly usedAt: number | undefined;
  },
): Promise<void> {
  const { segment } = end;
  if (last !== undefined) {
    const target = Buffer.allocUnsafe(end.offset - last.offset);
    const data = await readPart(disk, segment, { target, offset: last.offset });
    await writeFully(disk, segment.descriptor, { data, offset: last.offset });
  }
  // It is not written to any more.
  if (segment.format === 1) return;
  for (let offset = usedAt; offset !== undefined; ) {
    const data = zeros.subarray(0, Math.min(zeros.byteLength, segment.bytes - offset));
    await writeFully(disk, segment.descriptor, { data, offset });
    offset = await window.findUsed(offset + data.byteLength);
  }
  await disk.sync(segment.descriptor);
}

function replayBody(
  { bytes: data, start }: SegmentWindow,
  { segment, offset, bytes }: RecordPosition,
  onRecord: OnRecord,
): void {
  const end = offset + bytes;
  const body = data.subarray(0, end - start);
  let position = offset;
  while (position < end) {
    const read = readRecord(body, position - start);
    if (read === undefined) {
      throw corruptLog({ path: segment.path, offset: position }, "a record is unreadable");
    }
    onRecord(read.record, { segment, offset: position, bytes: read.bytes });
    position += read.bytes;
  }
  assert(position === end, "the records of a frame fill it");
}
