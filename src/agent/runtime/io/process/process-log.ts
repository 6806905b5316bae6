// Collects a process's stdout and stderr into a timestamped, rotated log.

import { fstatSync, ftruncateSync } from "node:fs";
import { rename, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import { type Clock, codeOf, elapsedMs, ignoreCodes, type Wakeup } from "../../../../lib/index.ts";
import { writeFileAtomic } from "../../../../lib/io/atomic-file.ts";
import { type OpenFile, openFile } from "../../../../lib/io/open-file.ts";
import type { ContainerLogLine, ContainerLogOptions } from "../../container-runtime.ts";
import { LineReader } from "./process-log-reader.ts";
import { readIfPresent } from "./process-supervisor.ts";

/** The size at which the log is rotated. One rotated file is kept. */
const maxLogBytes = 4 * 1024 * 1024;
/** A fully read raw file is truncated above this size, once the program stops writing. */
const truncateBytes = 1024 * 1024;
const truncateIdleMs = 200;
/** Above this size it is truncated even while the program writes. */
const forceTruncateBytes = 8 * 1024 * 1024;
/** A larger backlog, as after a long daemon outage, is dropped with a note in the log. */
const maxBacklogBytes = 16 * 1024 * 1024;
const chunkBytes = 64 * 1024;
/** The collection interval under continuous output, and so the latency of a followed log. */
const collectIntervalMs = 20;
const resyncMs = 1_000;

const streams = ["stdout", "stderr"] as const;
const offsetsSchema = z.object({
  stdout: z.number().int().nonnegative(),
  stderr: z.number().int().nonnegative(),
});

/**
 * The log of one container. Reads the program's raw output files and stamps each line with the time
 * of reading.
 *
 * Raw files are truncated in place, like logrotate's copytruncate. A concurrent write would be
 * lost, so truncation waits for a pause where possible. After a daemon crash the last batch may be
 * duplicated. Lines written while the daemon was down get the time of its restart.
 */
export class ProcessLog {
  readonly #folder: string;
  readonly #clock: Clock;
  readonly #signal: AbortSignal;
  readonly #offsets = { stdout: 0, stderr: 0 };
  readonly #followers = new Set<Wakeup>();
  #isLoaded = false;
  #isFinishing = false;
  #isFinished = false;
  #generation = 0;
  #work: Promise<void> = Promise.resolve();
  #isCollecting = false;
  #isDirty = false;

  constructor(folder: string, clock: Clock, signal: AbortSignal) {
    this.#folder = folder;
    this.#clock = clock;
    this.#signal = signal;
  }

  /** Whether a raw file waits for a pause in the output, which no event announces. */
  get awaitsTruncation(): boolean {
    return streams.some((stream) => this.#offsets[stream] >= truncateBytes);
  }

  /** Schedules a collection. Concurrent calls are coalesced. */
  touch(): void {
    this.#isDirty = true;
    if (this.#isCollecting || this.#isFinishing) return;
    this.#isCollecting = true;
    this.#work = this.#collectWhileDirty();
    this.#work.catch(() => undefined); // Readers get the error from `collect`.
  }

  /** Resolves when all output written before the call is in the log. */
  async collect(): Promise<void> {
    this.touch();
    await this.#work;
  }

  /**
   * Collects an exited program's remaining output, including a partial line, and ends all
   * followers.
   */
  async finish(): Promise<void> {
    if (this.#isFinishing) return;
    try {
      await this.collect();
      this.#isFinishing = true;
      await this.#collectOnce({ isLast: true });
    } finally {
      this.#isFinishing = true;
      this.#isFinished = true;
      this.#wake();
    }
  }

  /** Ends the followers of a removed container. Resolves when no more files will be accessed. */
  async abandon(): Promise<void> {
    this.#isFinishing = true;
    this.#isFinished = true;
    this.#wake();
    await this.#work;
  }

  async *read(
    { follow, tail, signal }: ContainerLogOptions,
    makeWakeup: () => Wakeup,
  ): AsyncGenerator<ContainerLogLine> {
    if (signal.aborted) return;
    await this.collect();
    const wakeup = makeWakeup();
    let { reader, generation } = await this.#openNewest();
    this.#followers.add(wakeup);
    try {
      yield* await this.#readHistory(reader, tail);
      while (!signal.aborted) {
        wakeup.reset(); // Reset before reading, so that no write is missed.
        const isLastRead = this.#isFinished;
        const newest = this.#generation;
        for (const line of await reader.readLines()) {
          if (signal.aborted) return;
          yield line;
        }
        if (!reader.isAtEnd) continue;
        if (generation !== newest) {
          // The file was rotated before this read, so it is complete. A reader that is two
          // rotations behind skips the file in between.
          await reader.close();
          ({ reader, generation } = await this.#openNewest());
        } else if (!follow || isLastRead) {
          return;
        } else {
          await wakeup.wait(this.#clock, { atMostMs: resyncMs, signal });
        }
      }
    } finally {
      this.#followers.delete(wakeup);
      await reader.close();
    }
  }

  async #openNewest(): Promise<{ readonly reader: LineReader; readonly generation: number }> {
    for (;;) {
      const generation = this.#generation;
      const reader = await LineReader.open(join(this.#folder, "log"));
      if (generation === this.#generation) return { reader, generation };
      await reader.close(); // Rotated while opening, so the file's generation is unknown.
    }
  }

  /** Returns the existing lines of the rotated and the current file, limited to `tail`. */
  async #readHistory(
    reader: LineReader,
    tail: number | undefined,
  ): Promise<readonly ContainerLogLine[]> {
    await using previous = await LineReader.open(join(this.#folder, "log.1"));
    // They are the same file if a rotation happened between the two opens.
    const older = previous.inode === reader.inode ? [] : await previous.readAll();
    const lines = older.concat(await reader.readAll());
    return tail === undefined ? lines : lines.slice(Math.max(0, lines.length - tail));
  }

  async #collectWhileDirty(): Promise<void> {
    try {
      while (this.#isDirty && !this.#isFinishing) {
        this.#isDirty = false;
        await this.#collectOnce({ isLast: false });
        if (!this.#isDirty) break;
        await this.#clock.sleep(collectIntervalMs, { signal: this.#signal }).catch(() => undefined);
        if (this.#signal.aborted) return;
      }
    } catch (error) {
      // The directory was removed. The monitor detects that too and closes the log.
      if (codeOf(error) !== "ENOENT") throw error;
    } finally {
      this.#isCollecting = false;
    }
  }

  async #collectOnce({ isLast }: { readonly isLast: boolean }): Promise<void> {
    if (!this.#isLoaded) await this.#load();
    for (const stream of streams) {
      await using file = await openFile(join(this.#folder, stream), "r+").catch(
        ignoreCodes("ENOENT"),
      );
      if (file !== undefined) await this.#collectStream(stream, file, { isLast });
    }
  }

  async #load(): Promise<void> {
    const text = await readIfPresent(join(this.#folder, "offsets.json"));
    if (text !== undefined) Object.assign(this.#offsets, offsetsSchema.parse(JSON.parse(text)));
    this.#isLoaded = true;
  }

  async #collectStream(
    stream: ContainerLogLine["stream"],
    file: OpenFile,
    { isLast }: { readonly isLast: boolean },
  ): Promise<void> {
    const { size } = await file.stat();
    if (size < this.#offsets[stream]) this.#offsets[stream] = 0; // It was truncated.
    const backlogBytes = size - this.#offsets[stream];
    if (backlogBytes > maxBacklogBytes) {
      await this.#append(stream, [`[${backlogBytes} bytes of output were dropped]`]);
      this.#offsets[stream] = size;
    }
    const buffer = Buffer.allocUnsafe(chunkBytes);
    for (;;) {
      const { bytesRead } = await file.read(buffer, 0, chunkBytes, this.#offsets[stream]);
      const chunk = buffer.subarray(0, bytesRead);
      const newline = chunk.lastIndexOf(10);
      // Wait for the rest of a partial line, unless it fills the buffer or the program has exited.
      const isCut = newline < 0 && (bytesRead === chunkBytes || isLast);
      const usedBytes = isCut ? bytesRead : newline + 1;
      if (usedBytes === 0 && !(isLast && bytesRead > 0)) break;
      const lines = chunk.toString("utf8", 0, usedBytes).replace(/\n$/, "").split("\n");
      await this.#append(stream, lines);
      this.#offsets[stream] += usedBytes;
      await this.#saveOffsets();
    }
    await this.#truncateIfRead(stream, file);
  }

  async #truncateIfRead(stream: ContainerLogLine["stream"], file: OpenFile): Promise<void> {
    const offset = this.#offsets[stream];
    if (offset < truncateBytes) return;
    // Synchronous, to minimize the window between the check and the truncation.
    const { size, mtimeMs } = fstatSync(file.fd);
    const isIdle = elapsedMs(mtimeMs, this.#clock.now()) > truncateIdleMs;
    if (size !== offset || !(isIdle || size > forceTruncateBytes)) return;
    ftruncateSync(file.fd, 0);
    this.#offsets[stream] = 0;
    await this.#saveOffsets();
  }

  async #append(stream: ContainerLogLine["stream"], texts: readonly string[]): Promise<void> {
    const path = join(this.#folder, "log");
    const prefix = `${Math.round(this.#clock.now())} ${stream === "stdout" ? "o" : "e"} `;
    const lines = texts.map((text) => `${prefix}${text}\n`).join("");
    await writeFile(path, lines, { flag: "a", mode: 0o600 });
    if ((await stat(path)).size > maxLogBytes) {
      await rename(path, join(this.#folder, "log.1"));
      this.#generation += 1;
    }
    this.#wake();
  }

  async #saveOffsets(): Promise<void> {
    const path = join(this.#folder, "offsets.json");
    await writeFileAtomic(path, JSON.stringify(this.#offsets), { isVolatile: true });
  }

  #wake(): void {
    for (const wakeup of this.#followers) wakeup.wake();
  }
}
