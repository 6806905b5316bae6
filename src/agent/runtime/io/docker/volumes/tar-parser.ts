// Parses ustar, pax and GNU archives from chunks of any size.

import { joinChunks } from "../../../../../lib/chunks.ts";
import { RuntimeError } from "../../../errors.ts";

export const blockBytes = 512;
export const zeroBlock = Buffer.alloc(blockBytes);
/** The maximum size of long names and attributes. Engines have the same limit. */
const maxExtensionBytes = 1 << 20;
const skipBody: BodyReader = { write: () => undefined };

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
};

/** Receives the content of an entry. */
export type BodyReader = { readonly write: (chunk: Uint8Array) => void; readonly end?: () => void };

/** Called for each entry. It may throw to refuse the archive. */
export type EntryVisitor = (entry: TarEntry) => BodyReader | undefined;

/**
 * A synchronous parser, because awaiting each header and body would cost more than parsing them.
 */
export class TarParser {
  readonly #visit: EntryVisitor;
  #offset = 0;
  /** The header, body or padding that is being read. Undefined after the archive's end. */
  #section: { readonly endsAt: number; readonly reader: BodyReader } | undefined;
  /** What the extension headers have said about the next entry. */
  #records = new Map<string, string>();

  constructor(visit: EntryVisitor) {
    this.#visit = visit;
    this.#expectHeader();
  }

  write(chunk: Buffer): void {
    const startsAt = this.#offset;
    const endsAt = startsAt + chunk.length;
    while (this.#section !== undefined) {
      const section = this.#section;
      const until = Math.min(section.endsAt, endsAt);
      if (until > this.#offset)
        section.reader.write(chunk.subarray(this.#offset - startsAt, until - startsAt));
      this.#offset = until;
      if (until < section.endsAt) return;
      this.#section = undefined;
      section.reader.end?.();
    }
  }

  end(): void {
    if (this.#section === undefined) return;
    throw invalidArchiveError(`is truncated after ${this.#offset} bytes. Create or copy it again`);
  }

  #expectHeader(): void {
    const reader = collectBytes((header) => this.#readHeader(header));
    this.#section = { endsAt: this.#offset + blockBytes, reader };
  }

  #expectBody(size: number, reader: BodyReader): void {
    const end = () => {
      reader.end?.();
      const padding = { ...skipBody, end: () => this.#expectHeader() };
      this.#section = { endsAt: this.#offset + paddingOf(size), reader: padding };
    };
    this.#section = { endsAt: this.#offset + size, reader: { write: reader.write, end } };
  }

  #readHeader(header: Buffer): void {
    if (header.equals(zeroBlock)) return;
    verifyChecksum(header, this.#offset - blockBytes);
    const type = textAt(header, 156, 1) || "0";
    if ("xgLK".includes(type)) {
      this.#readExtension(type, parseSize(header, undefined));
      return;
    }
    const records = this.#records;
    this.#records = new Map();
    const size = "123456".includes(type) ? 0 : parseSize(header, records.get("size"));
    const path = records.get("path") ?? parsePath(header);
    const link = records.get("linkpath") ?? textAt(header, 157, 100);
    this.#expectBody(size, this.#visit({ header, type, path, link, size, records }) ?? skipBody);
  }

  #readExtension(type: string, size: number): void {
    if (size > maxExtensionBytes)
      throw invalidArchiveError(
        "has a name or attribute larger than 1 MiB. Create it without that entry",
      );
    const addRecords = (body: Buffer) => {
      for (const record of parseRecords(type, body)) this.#records.set(...record);
    };
    this.#expectBody(size, collectBytes(addRecords));
  }
}

function collectBytes(onEnd: (bytes: Buffer) => void): BodyReader {
  const parts: Uint8Array[] = [];
  return { write: (chunk) => parts.push(chunk), end: () => onEnd(joinChunks(parts)) };
}

function verifyChecksum(header: Buffer, at: number): void {
  if (Number.parseInt(textAt(header, 148, 8), 8) === computeChecksum(header)) return;
  throw invalidArchiveError(
    at === 0
      ? "is not a tar file. Create it with tar"
      : `is corrupt at byte ${at}. Create or copy it again`,
  );
}

function parseSize(header: Buffer, record: string | undefined): number {
  const size = Number(record ?? numberAt(header, 124, 12));
  if (!Number.isSafeInteger(size) || size < 0)
    throw invalidArchiveError("has an entry with an invalid size. Create or copy it again");
  return size;
}

/** GNU tar uses binary for numbers that do not fit in octal. */
export function numberAt(header: Buffer, start: number, length: number): number {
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
  for (let rest = type === "x" ? body.toString("latin1") : ""; rest !== "";) {
    const [start = "", length = "0", key = ""] = /^(\d+) ([^=]+)=/.exec(rest) ?? [];
    if (Number(length) <= start.length)
      throw invalidArchiveError("has a corrupt name or attribute. Create or copy it again");
    yield [key, rest.slice(start.length, Number(length) - 1)];
    rest = rest.slice(Number(length));
  }
}

/** The checksum field itself counts as spaces. */
export function computeChecksum(header: Buffer): number {
  let sum = 8 * 0x20;
  for (let at = 0; at < 148; at += 1) sum += header[at] ?? 0;
  for (let at = 156; at < blockBytes; at += 1) sum += header[at] ?? 0;
  return sum;
}

export function textAt(bytes: Buffer, start: number, length: number): string {
  let end = start;
  while (end < start + length && bytes[end]) end += 1;
  return end === start ? "" : bytes.toString("latin1", start, end);
}

export function paddingOf(size: number): number {
  return (blockBytes - (size % blockBytes)) % blockBytes;
}

export function invalidArchiveError(problem: string): RuntimeError {
  return new RuntimeError("invalid_request", `The archive ${problem}.`);
}
