import { codeOf } from "../../../../lib/index.ts";
import { type OpenFile, openFile } from "../../../../lib/io/open-file.ts";
import type { ContainerLogLine } from "../../container-runtime.ts";

const chunkBytes = 64 * 1024;
const linePattern = /^(\d+) ([oe]) (.*)$/s;

/** Reads a process's log file line by line, even while it grows or after it is renamed. */
export class LineReader implements AsyncDisposable {
  readonly #path: string;
  #file: OpenFile | undefined;
  #inode: number | undefined;
  #offset = 0;
  #rest: Buffer = Buffer.alloc(0);
  #isAtEnd = false;

  private constructor(path: string) {
    this.#path = path;
  }

  /** A missing file reads as empty until it is created. */
  static async open(path: string): Promise<LineReader> {
    const reader = new LineReader(path);
    await reader.#openFile();
    return reader;
  }

  /** Identifies the file across renames. */
  get inode(): number | undefined {
    return this.#inode;
  }

  /** Whether the last read reached the end of the file. */
  get isAtEnd(): boolean {
    return this.#isAtEnd;
  }

  /** Reads the next chunk and returns its complete lines. */
  async readLines(): Promise<readonly ContainerLogLine[]> {
    if (this.#file === undefined) await this.#openFile();
    const buffer = Buffer.allocUnsafe(chunkBytes);
    const bytesRead =
      this.#file === undefined
        ? 0
        : (await this.#file.read(buffer, 0, chunkBytes, this.#offset)).bytesRead;
    this.#isAtEnd = bytesRead < chunkBytes;
    this.#offset += bytesRead;
    const bytes = Buffer.concat([this.#rest, buffer.subarray(0, bytesRead)]);
    const newline = bytes.lastIndexOf(10);
    this.#rest = Buffer.from(bytes.subarray(newline + 1));
    if (newline < 0) return [];
    return bytes.toString("utf8", 0, newline).split("\n").flatMap(parseLine);
  }

  async readAll(): Promise<readonly ContainerLogLine[]> {
    const lines: ContainerLogLine[] = [];
    do lines.push(...(await this.readLines()));
    while (!this.#isAtEnd);
    return lines;
  }

  async close(): Promise<void> {
    await this.#file?.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #openFile(): Promise<void> {
    try {
      await using cleanup = new AsyncDisposableStack();
      const file = cleanup.use(await openFile(this.#path));
      this.#inode = (await file.stat()).ino;
      this.#file = file;
      cleanup.move();
    } catch (error) {
      if (codeOf(error) !== "ENOENT") throw error;
    }
  }
}

function parseLine(text: string): readonly ContainerLogLine[] {
  const [, timeMs, letter, rest] = linePattern.exec(text) ?? [];
  if (timeMs === undefined || rest === undefined) return [];
  return [{ stream: letter === "e" ? "stderr" : "stdout", timeMs: Number(timeMs), text: rest }];
}
