// A streaming tar reader and rewriter that preserves headers byte for byte.

import { createHash } from "node:crypto";
import { RuntimeError } from "../../../errors.ts";

const blockBytes = 512;
/** The maximum size of long names and attributes. Engines have the same limit. */
const maxExtensionBytes = 1 << 20;

/**
 * An archive entry with its raw header. Names are bytes, represented as Latin-1. `tar-stream` would
 * corrupt non-UTF-8 names and user ids above 262143.
 */
export type TarEntry = {
  readonly header: Buffer;
  /** The ustar type flag: `0` file, `1` hard link, `2` symlink, `5` directory. */
  readonly type: string;
  readonly path: string;
  readonly link: string;
  readonly size: number;
  /** The pax extended header records. */
  readonly records: ReadonlyMap<string, string>;
  /** Readable until the next entry is requested. */
  readonly body: AsyncIterable<Uint8Array>;
};

/**
 * Reads ustar, pax and GNU archives.
 * @throws RuntimeError if the archive is corrupt or truncated.
 */
export async function* readTarEntries(
  archive: AsyncIterable<Uint8Array>,
): AsyncGenerator<TarEntry> {
  await using input = new TarInput(archive);
  let records = new Map<string, string>();
  for (let header = await input.header(); header !== undefined; header = await input.header()) {
    const type = textAt(header, 156, 1) || "0";
    const size = "123456".includes(type)
      ? 0
      : parseSize(header, "xgLK".includes(type) ? [] : records);
    const end = input.offset + size;
    if ("xgLK".includes(type)) {
      if (size > maxExtensionBytes)
        throw invalidArchiveError(
          "has a name or attribute larger than 1 MiB. Create it without that entry",
        );
      for (const record of parseRecords(type, await input.take(size))) records.set(...record);
    } else {
      const path = records.get("path") ?? parsePath(header);
      const link = records.get("linkpath") ?? textAt(header, 157, 100);
      yield { header, type, path, link, size, records, body: input.upTo(end) };
      records = new Map();
    }
    for await (const _ of input.upTo(end + paddingOf(size)));
  }
  await input.drain();
}

/** Rewrites an archive so that all its entries are under `prefix`. */
export async function* prefixTarEntries(
  prefix: string,
  archive: AsyncIterable<Uint8Array>,
  onRoot?: (entry: TarEntry) => void,
): AsyncGenerator<Uint8Array> {
  for await (const entry of readTarEntries(archive)) {
    validateEntry(entry);
    if (normalizeTarPath(entry.path) === "") onRoot?.(entry);
    const records = new Map(entry.records).set("path", `${prefix}/${entry.path}`);
    if (entry.type === "1") records.set("linkpath", `${prefix}/${entry.link}`);
    yield Buffer.concat([encodePaxHeader(records), entry.header]);
    yield* entry.body;
    if (paddingOf(entry.size) > 0) yield Buffer.alloc(paddingOf(entry.size));
  }
  yield emptyArchive();
}

/**
 * Passes an archive through, and throws if it is truncated. An engine that cannot read a file
 * silently ends its archive.
 */
export async function* verifyTarComplete(
  archive: AsyncIterable<Uint8Array>,
  readBody = (entry: TarEntry) => entry.body,
): AsyncGenerator<Uint8Array> {
  const read: Uint8Array[] = [];
  async function* tap() {
    for await (const chunk of archive) {
      read.push(chunk);
      yield chunk;
    }
  }
  for await (const entry of readTarEntries(tap())) {
    yield* read.splice(0);
    for await (const _ of readBody(entry)) yield* read.splice(0);
  }
  yield* read;
}

/** Hashes names, types, links, modes, owners and contents. Omits times, which filesystems round. */
export async function fingerprintTar(archive: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  for await (const { header, type, path, link, size, records, body } of readTarEntries(archive)) {
    const mode = Number.parseInt(textAt(header, 100, 8), 8) & 0o7777;
    const owner = [header.toString("latin1", 108, 124), records.get("uid"), records.get("gid")];
    hash.update(JSON.stringify([type, path, link, size, mode, owner]));
    for await (const chunk of body) hash.update(chunk);
  }
  return hash.digest("hex");
}

export function emptyArchive(): Buffer {
  return Buffer.alloc(2 * blockBytes);
}

/** Returns `a/b` for `./a//b/`, and an empty string for the root. */
export function normalizeTarPath(path: string): string {
  return path
    .split("/")
    .filter((part) => part !== "" && part !== ".")
    .join("/");
}

export function readTarOwner({ header, records }: TarEntry) {
  return {
    uid: Number(records.get("uid") ?? numberAt(header, 108, 8)),
    gid: Number(records.get("gid") ?? numberAt(header, 116, 8)),
  };
}

/** Encodes the entry `./` exactly as engines do, so that fingerprints match. */
export function encodeRootEntry(
  stats: Readonly<Record<"mode" | "uid" | "gid" | "mtimeMs", number>>,
): Buffer {
  const header = Buffer.alloc(blockBytes);
  const records = new Map([["path", "./"]]);
  const write = (value: number, start: number, digits: number) =>
    header.write(value.toString(8).padStart(digits, "0"), start);
  header.write("./");
  write(stats.mode & 0o7777, 100, 7);
  for (const [key, start] of [
    ["uid", 108],
    ["gid", 116],
  ] as const) {
    if (stats[key] >= 8 ** 7) records.set(key, String(stats[key]));
    write(records.has(key) ? 0 : stats[key], start, 7);
  }
  write(0, 124, 11);
  write(Math.max(0, Math.floor(stats.mtimeMs / 1_000)), 136, 11);
  header.write("5", 156);
  header.write("ustar\u000000", 257);
  write(computeChecksum(header), 148, 6);
  return Buffer.concat([encodePaxHeader(records), header]);
}

function validateEntry({ type, path, link, records }: TarEntry): void {
  const quotePath = () => JSON.stringify(Buffer.from(path, "latin1").toString());
  if ([path, type === "1" ? link : ""].some((each) => each.split("/").includes(".."))) {
    throw invalidArchiveError(
      `contains ${quotePath()}, which points outside the volume. Create it without ".." in its paths`,
    );
  }
  if (!"0123456".includes(type) || records.keys().some((key) => key.startsWith("GNU.sparse."))) {
    throw invalidArchiveError(
      `contains ${quotePath()} in a format that engines cannot read: create it without --sparse or --incremental`,
    );
  }
}

class TarInput implements AsyncDisposable {
  offset = 0;
  readonly #chunks: AsyncIterator<Uint8Array>;
  #rest: Uint8Array = new Uint8Array();

  constructor(archive: AsyncIterable<Uint8Array>) {
    this.#chunks = archive[Symbol.asyncIterator]();
  }

  async *upTo(end: number): AsyncGenerator<Uint8Array> {
    while (this.offset < end) {
      if (this.#rest.length === 0) {
        const next = await this.#chunks.next();
        if (next.done)
          throw invalidArchiveError(
            `is truncated after ${this.offset} bytes. Create or copy it again`,
          );
        this.#rest = next.value;
      }
      const part = this.#rest.subarray(0, end - this.offset);
      this.#rest = this.#rest.subarray(part.length);
      this.offset += part.length;
      yield part;
    }
  }

  async take(count: number): Promise<Buffer> {
    return Buffer.concat(await Array.fromAsync(this.upTo(this.offset + count)));
  }

  /** Returns undefined at the zero block that ends an archive. */
  async header(): Promise<Buffer | undefined> {
    const at = this.offset;
    const header = await this.take(blockBytes);
    if (header.every((byte) => byte === 0)) return undefined;
    if (Number.parseInt(textAt(header, 148, 8), 8) === computeChecksum(header)) return header;
    throw invalidArchiveError(
      at === 0
        ? "is not a tar file. Create it with tar"
        : `is corrupt at byte ${at}. Create or copy it again`,
    );
  }

  /** Reads to the end, where a source such as gzip reports checksum errors. */
  async drain(): Promise<void> {
    while (!(await this.#chunks.next()).done);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#chunks.return?.();
  }
}

function parseSize(header: Buffer, records: Iterable<readonly [string, string]>): number {
  const size = Number(new Map(records).get("size") ?? numberAt(header, 124, 12));
  if (!Number.isSafeInteger(size) || size < 0)
    throw invalidArchiveError("has an entry with an invalid size. Create or copy it again");
  return size;
}

/** GNU tar uses binary for numbers that do not fit in octal. */
function numberAt(header: Buffer, start: number, length: number): number {
  return header[start] === 0x80
    ? header.readUIntBE(start + length - 6, 6)
    : Number.parseInt(textAt(header, start, length), 8);
}

function parsePath(header: Buffer): string {
  const prefix = textAt(header, 257, 6) === "ustar" ? textAt(header, 345, 155) : "";
  return `${prefix}${prefix === "" ? "" : "/"}${textAt(header, 0, 100)}`;
}

function* parseRecords(type: string, body: Buffer): Generator<readonly [string, string]> {
  if (type === "L") yield ["path", textAt(body, 0, body.length)];
  if (type === "K") yield ["linkpath", textAt(body, 0, body.length)];
  for (let rest = type === "x" ? body.toString("latin1") : ""; rest !== ""; ) {
    const [start = "", length = "0", key = ""] = /^(\d+) ([^=]+)=/.exec(rest) ?? [];
    if (Number(length) <= start.length)
      throw invalidArchiveError("has a corrupt name or attribute. Create or copy it again");
    yield [key, rest.slice(start.length, Number(length) - 1)];
    rest = rest.slice(Number(length));
  }
}

function encodePaxHeader(records: ReadonlyMap<string, string>): Buffer {
  const lines = [...records].map(([key, value]) => {
    const line = ` ${key}=${value}\n`;
    // The length includes its own digits.
    return `${line.length + String(line.length + String(line.length).length).length}${line}`;
  });
  const text = lines.join("");
  const blocks = Buffer.alloc(blockBytes + text.length + paddingOf(text.length));
  blocks.write("PaxHeader");
  blocks.write(text.length.toString(8).padStart(11, "0"), 124);
  blocks.write("x", 156);
  blocks.write("ustar\u000000", 257);
  blocks.write(computeChecksum(blocks).toString(8).padStart(6, "0"), 148);
  blocks.write(text, blockBytes, "latin1");
  return blocks;
}

/** The checksum field itself counts as spaces. */
function computeChecksum(header: Buffer): number {
  const block = header.subarray(0, blockBytes);
  return block.reduce((sum, byte, at) => sum + (at >= 148 && at < 156 ? 0x20 : byte), 0);
}

function textAt(bytes: Buffer, start: number, length: number): string {
  return bytes.toString("latin1", start, start + length).split("\0", 1)[0] ?? "";
}

function paddingOf(size: number): number {
  return (blockBytes - (size % blockBytes)) % blockBytes;
}

function invalidArchiveError(problem: string): RuntimeError {
  return new RuntimeError("invalid_request", `The archive ${problem}.`);
}
