// An append-only write-ahead log of records, split over segment files.

import { type Disk, writeFully } from "./disk.ts";
import { type Segment, SegmentFiles, type SegmentFilesOptions } from "./segment-files.ts";
import {
  encodeSegmentFrame,
  frameHeaderBytes,
  type LogRecord,
  readLogRecord,
} from "./segment-frame.ts";
import { applyMask } from "./segment-mask.ts";
import {
  nextFrameContext,
  type OnRecord,
  type RecordPosition,
  type SegmentCursor,
  scanSegment,
  segmentStart,
} from "./segment-scan.ts";
import { corruptLogError } from "./storage-error.ts";

export type SegmentLogOptions = SegmentFilesOptions & {
  readonly onRecord: OnRecord;
  /** Returns the records that start every segment and make it independent of earlier ones. */
  readonly headRecords: () => readonly LogRecord[];
};

/** Appends and reads records without interpreting them. The caller must serialize appends. */
export class SegmentLog {
  readonly #disk: Disk;
  readonly #files: SegmentFiles;
  readonly #headRecords: () => readonly LogRecord[];
  /** In order. The last one receives appends. */
  readonly #segments: Segment[];
  #cursor: SegmentCursor;
  /** The predecessor of an empty last segment, which is not yet marked full. */
  #unmarked: Segment | undefined;

  private constructor(
    files: SegmentFiles,
    segments: Segment[],
    {
      cursor,
      disk,
      headRecords,
    }: { readonly cursor: SegmentCursor } & Pick<SegmentLogOptions, "disk" | "headRecords">,
  ) {
    this.#disk = disk;
    this.#files = files;
    this.#segments = segments;
    this.#cursor = cursor;
    this.#headRecords = headRecords;
  }

  /**
   * Replays all segments and discards a torn, unacknowledged final write.
   * @throws StorageError `corrupt_log` if acknowledged records are corrupt or missing.
   */
  static async open(options: SegmentLogOptions): Promise<SegmentLog> {
    const { disk, segmentBytes, onRecord, headRecords } = options;
    const { files, segments: found } = await SegmentFiles.open(options);
    const segments = [...found];
    try {
      let sequence: number | undefined;
      let cursor: SegmentCursor | undefined;
      for (const [position, segment] of segments.entries()) {
        const previous = segments[position - 1];
        assertFollows(previous, segment);
        assertNotTruncated(segment, segmentBytes);
        cursor = await scanSegment(segment, sequence, {
          disk,
          isLast: position === segments.length - 1,
          onRecord,
        });
        const isWritten = cursor.sequence !== sequence;
        if (previous?.isFull === true && !isWritten) {
          const problem = "the segment is empty although it was written to";
          throw corruptLogError({ path: segment.path, offset: 0 }, problem);
        }
        if (previous?.isFull === false && isWritten) await files.markFull(previous);
        sequence = cursor.sequence;
      }
      const last = segments.at(-1);
      if (last?.isFull === true) {
        throw corruptLogError(
          { path: last.path, offset: last.bytes },
          "the next segment is missing",
        );
      }
      if (cursor === undefined) {
        const segment = await files.allocate({ number: 1, bytes: segmentBytes });
        segments.push(segment);
        cursor = segmentStart(segment, undefined);
      }
      // The first segment is dropped only when a later one holds a frame.
      const isTruncated = cursor.sequence === undefined && cursor.segment.number > 1;
      if (isTruncated)
        throw corruptLogError({ path: cursor.segment.path, offset: 0 }, "the segment is empty");
      files.prepare();
      const log = new SegmentLog(files, segments, { cursor, disk, headRecords });
      if (cursor.offset === 0) log.#unmarked = segments.at(-2);
      return log;
    } catch (error) {
      for (const { descriptor } of segments) disk.close(descriptor);
      throw error;
    }
  }

  /** The position after the last frame. */
  get end(): { readonly path: string; readonly offset: number } {
    return { path: this.#cursor.segment.path, offset: this.#cursor.offset };
  }

  /** Writes the records as one frame. Resolves to their positions once they are durable. */
  async append(records: readonly LogRecord[]): Promise<readonly RecordPosition[]> {
    let { all, frame } = this.#encode(records);
    const { segment, offset, sequence } = this.#cursor;
    let full = this.#unmarked;
    // Format 1 segments are read-only.
    if (segment.format === 1 || offset + frame.data.byteLength > segment.bytes) {
      const withHead = encodeSegmentFrame(
        [...this.#headRecords(), ...records],
        nextFrameContext(this.#cursor),
      );
      const bytes = withHead.data.byteLength;
      const next = await this.#files.allocate({ number: segment.number + 1, bytes });
      this.#segments.push(next);
      this.#cursor = segmentStart(next, sequence);
      full = segment;
      ({ all, frame } = this.#encode(records));
    }
    const start = this.#cursor;
    const { data, checksum, recordBytes } = frame;
    applyMask(data, start.segment.mask, start.offset);
    await writeFully(this.#disk, start.segment.descriptor, { data, offset: start.offset });
    this.#cursor = {
      segment: start.segment,
      offset: start.offset + data.byteLength,
      checksum,
      sequence: nextFrameContext(start).sequence,
    };
    // Acknowledge the write only once the loss of its segment would be detected.
    if (full !== undefined) await this.#files.markFull(full);
    this.#unmarked = undefined;
    let position = start.offset + frameHeaderBytes;
    const positions = recordBytes.map((bytes) => {
      const recordPosition = { segment: start.segment, offset: position, bytes };
      position += bytes;
      return recordPosition;
    });
    return positions.slice(all.length - records.length);
  }

  /** Reads adjacent records. @throws StorageError `corrupt_log`. */
  read(first: RecordPosition, bytes: number): readonly LogRecord[] {
    const { segment, offset } = first;
    const data = Buffer.allocUnsafeSlow(bytes);
    const count = this.#disk.readNow(segment.descriptor, data, offset);
    if (segment.format === 2) applyMask(data, segment.mask, offset);
    const records: LogRecord[] = [];
    let position = 0;
    while (position < bytes) {
      const read = count === bytes ? readLogRecord(data, position) : undefined;
      if (read === undefined) {
        throw corruptLogError(
          { path: segment.path, offset: offset + position },
          "an entry is unreadable",
        );
      }
      records.push(read.record);
      position += read.bytes;
    }
    return records;
  }

  /** Drops the segments before `number`, or all but the last one. */
  async dropBefore(number: number | undefined): Promise<void> {
    // An empty segment lacks the head records that replace the earlier segments.
    if (this.#cursor.offset === 0) return;
    const last = this.#cursor.segment.number;
    for (;;) {
      const oldest = this.#segments[0];
      if (oldest === undefined || oldest.number >= Math.min(number ?? last, last)) return;
      this.#segments.shift();
      await this.#files.release(oldest);
    }
  }

  async close(): Promise<void> {
    await this.#files.close();
    for (const { descriptor } of this.#segments) this.#disk.close(descriptor);
  }

  #encode(records: readonly LogRecord[]) {
    const all = this.#cursor.offset === 0 ? [...this.#headRecords(), ...records] : records;
    return { all, frame: encodeSegmentFrame(all, nextFrameContext(this.#cursor)) };
  }
}

function assertFollows(previous: Segment | undefined, segment: Segment): void {
  if (previous === undefined || segment.number === previous.number + 1) return;
  const problem = `the next segment is missing, found segment ${segment.number} instead`;
  throw corruptLogError({ path: previous.path, offset: previous.bytes }, problem);
}

/**
 * Segments are fully allocated before they are named, so a short one was truncated. The lost part
 * may have been acknowledged, and would otherwise pass for a torn write.
 */
function assertNotTruncated({ path, bytes }: Segment, segmentBytes: number): void {
  if (bytes >= segmentBytes) return;
  throw corruptLogError(
    { path, offset: bytes },
    `the file is truncated here, expected ${segmentBytes} bytes`,
  );
}
