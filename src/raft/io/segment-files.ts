// Preallocates, names and recycles the segment files of the Raft log.

import { join } from "node:path";
import { type Disk, writeFully } from "./disk.ts";
import type { SegmentFormat } from "./segment-frame.ts";
import { deriveSegmentMask } from "./segment-mask.ts";

/** Format 2 segments end in `.log`, those of the older format 1 in `.segment`. */
const segmentPattern = /^(\d{10})-([0-9a-f]{8})(\.full)?\.(log|segment)$/;
const segmentSuffix = /\.(?:log|segment)$/;
const sparePattern = /^[0-9a-f]{16}\.blank$/;
/** Incomplete files, and spares that earlier versions kept without zeroing them. */
const leftoverPattern = /\.(?:tmp|spare)$/;

export function isSegmentName(name: string): boolean {
  return segmentPattern.test(name);
}
/** Maximum number of preallocated segments. More than one exists only after a large compaction. */
const maxSpares = 2;
/** Segments are zeroed in steps, so that a commit never queues behind a whole segment. */
const fillBytes = 2 ** 22;
/** A resizable buffer gets its own pages, which use no memory as long as they are only read. */
const zeros = new Uint8Array(new ArrayBuffer(fillBytes, { maxByteLength: fillBytes }));

/** An open segment file. Its length never changes. */
export type Segment = {
  readonly number: number;
  readonly format: SegmentFormat;
  /** Random for each use of the file. Seeds the checksums of its frames. */
  readonly nonce: number;
  readonly mask: Buffer;
  path: string;
  /**
   * Whether the file name marks it as full, which means that the next segment has been written to.
   */
  isFull: boolean;
  readonly bytes: number;
  readonly descriptor: number;
};

/** Location and size of the segments. */
export type SegmentFilesOptions = {
  readonly disk: Disk;
  readonly directory: string;
  readonly segmentBytes: number;
};

/** Whether there is a log in the directory. */
export async function hasSegments(disk: Disk, directory: string): Promise<boolean> {
  return (await disk.list(directory)).some((name) => segmentPattern.test(name));
}

/**
 * Provides zero-filled segments and takes them back for reuse. Preallocation avoids the journal
 * commit of a growing file, and torn writes can only be recognized over zeros.
 */
export class SegmentFiles {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #segmentBytes: number;
  readonly #spares: string[];
  /** Number of spares being prepared in the background. */
  #pendingSpares = 0;
  #preparing: Promise<void> = Promise.resolve();

  private constructor({ disk, directory, segmentBytes }: SegmentFilesOptions, spares: string[]) {
    this.#disk = disk;
    this.#directory = directory;
    this.#segmentBytes = segmentBytes;
    this.#spares = spares;
  }

  /** Opens the existing segments and removes incomplete files left by an earlier process. */
  static async open(
    options: SegmentFilesOptions,
  ): Promise<{ readonly files: SegmentFiles; readonly segments: readonly Segment[] }> {
    const { disk, directory, segmentBytes } = options;
    const names = (await disk.list(directory)).toSorted();
    const spares: string[] = [];
    for (const name of names) {
      const path = join(directory, name);
      if (leftoverPattern.test(name)) await disk.remove(path);
      if (!sparePattern.test(name)) continue;
      // This spare was created with a different segment size.
      if ((await disk.sizeOf(path)) !== segmentBytes) await disk.remove(path);
      else spares.push(path);
    }
    const segments: Segment[] = [];
    for (const name of names) {
      const match = segmentPattern.exec(name);
      if (match === null) continue;
      const path = join(directory, name);
      const bytes = await disk.sizeOf(path);
      const nonce = Number.parseInt(match[2] ?? "", 16);
      segments.push({
        number: Number(match[1]),
        format: match[4] === "log" ? 2 : 1,
        nonce,
        mask: deriveSegmentMask(nonce),
        path,
        isFull: match[3] !== undefined,
        bytes,
        descriptor: disk.open(path, "durable"),
      });
    }
    return { files: new SegmentFiles(options, spares), segments };
  }

  /** Durably adds a segment of at least `bytes` to the directory. */
  async allocate({
    number,
    bytes,
  }: {
    readonly number: number;
    readonly bytes: number;
  }): Promise<Segment> {
    const actualBytes = Math.max(bytes, this.#segmentBytes);
    const isDefaultSize = actualBytes === this.#segmentBytes;
    if (this.#spares.length === 0) await this.#preparing;
    const from =
      (isDefaultSize ? this.#spares.pop() : undefined) ?? (await this.#create(actualBytes));
    const nonce = this.#disk.randomBytes(4).readUInt32LE();
    const hex = nonce.toString(16).padStart(8, "0");
    const path = join(this.#directory, `${String(number).padStart(10, "0")}-${hex}.log`);
    await this.#disk.rename(from, path);
    await this.#disk.syncDirectory(this.#directory);
    const descriptor = this.#disk.open(path, "durable");
    this.prepare();
    const mask = deriveSegmentMask(nonce);
    return { number, format: 2, nonce, mask, path, isFull: false, bytes: actualBytes, descriptor };
  }

  /**
   * Records in the file name that the next segment holds acknowledged data and must therefore
   * exist. The rename becomes durable only with the next directory sync.
   */
  async markFull(segment: Segment): Promise<void> {
    const path = segment.path.replace(segmentSuffix, ".full$&");
    await this.#disk.rename(segment.path, path);
    segment.path = path;
    segment.isFull = true;
  }

  /** Preallocates the next segment in the background. */
  prepare(): void {
    if (this.#spares.length + this.#pendingSpares > 0) return;
    this.#addSpare(() => this.#create(this.#segmentBytes));
  }

  /** Durably removes a segment from the log and recycles its file. */
  async release(segment: Segment): Promise<void> {
    this.#disk.close(segment.descriptor);
    const isDefaultSize = segment.bytes === this.#segmentBytes;
    if (isDefaultSize && this.#spares.length + this.#pendingSpares < maxSpares) {
      const path = this.#newPath();
      await this.#disk.rename(segment.path, temporaryPath(path));
      await this.#disk.syncDirectory(this.#directory);
      this.#addSpare(() => this.#zeroFill(path, { bytes: segment.bytes, mode: "durable" }));
    } else {
      await this.#disk.remove(segment.path);
      await this.#disk.syncDirectory(this.#directory);
    }
  }

  /** Waits for background preallocation to finish. */
  async close(): Promise<void> {
    await this.#preparing;
  }

  /** Prepares spares in the background, one at a time. */
  #addSpare(make: () => Promise<string>): void {
    this.#pendingSpares += 1;
    this.#preparing = this.#preparing.then(make).then(
      (path) => {
        this.#pendingSpares -= 1;
        this.#spares.push(path);
      },
      // Not fatal yet: space may be free when the segment is needed. If not, `allocate` fails.
      () => {
        this.#pendingSpares -= 1;
      },
    );
  }

  #create(bytes: number): Promise<string> {
    return this.#zeroFill(this.#newPath(), { bytes, mode: "durable_new" });
  }

  /** Zeroes the file under a temporary name, then renames it to a spare. */
  async #zeroFill(
    path: string,
    { bytes, mode }: { readonly bytes: number; readonly mode: "durable" | "durable_new" },
  ): Promise<string> {
    const temporary = temporaryPath(path);
    try {
      const descriptor = this.#disk.open(temporary, mode);
      try {
        for (let offset = 0; offset < bytes; offset += fillBytes) {
          const data = zeros.subarray(0, Math.min(fillBytes, bytes - offset));
          await writeFully(this.#disk, descriptor, { data, offset });
        }
      } finally {
        this.#disk.close(descriptor);
      }
    } catch (error) {
      // On a full disk, the partial file would occupy the space that is needed.
      await this.#disk.remove(temporary);
      throw error;
    }
    await this.#disk.rename(temporary, path);
    return path;
  }

  #newPath(): string {
    return join(this.#directory, `${this.#disk.randomBytes(8).toString("hex")}.blank`);
  }
}

function temporaryPath(path: string): string {
  return `${path}.tmp`;
}
