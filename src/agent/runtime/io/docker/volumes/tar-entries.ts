// Verifies, hashes and rewrites streams of tar archives, and preserves headers byte for byte.

import { createHash } from "node:crypto";
import { joinChunks } from "../../../../../lib/chunks.ts";
import {
  type BodyReader,
  blockBytes,
  computeChecksum,
  type EntryVisitor,
  invalidArchiveError,
  numberAt,
  paddingOf,
  type TarEntry,
  TarParser,
  textAt,
  zeroBlock,
} from "./tar-parser.ts";

/** Parsing this much takes a few milliseconds, even if the files are empty. */
const maxStepBytes = 256 * 1024;

/**
 * Passes a ustar, pax or GNU archive through, and shows each entry to `visit` before its bytes pass.
 * An engine that cannot read a file silently ends its archive.
 * @throws RuntimeError if the archive is corrupt or truncated.
 */
export async function* verifyTarComplete(
  archive: AsyncIterable<Uint8Array>,
  visit: EntryVisitor = () => undefined,
): AsyncGenerator<Uint8Array> {
  const parser = new TarParser(visit);
  // The loop reads past the last entry, where a source such as gzip reports checksum errors.
  for await (const chunk of archive) {
    for (let at = 0; at < chunk.length; at += maxStepBytes) {
      const part = chunk.subarray(at, at + maxStepBytes);
      parser.write(Buffer.from(part.buffer, part.byteOffset, part.length));
      yield part;
    }
  }
  parser.end();
}

/** Rewrites an archive so that all its entries are under `prefix`. */
export async function* prefixTarEntries(
  prefix: string,
  archive: AsyncIterable<Uint8Array>,
  onRoot?: (entry: TarEntry) => void,
): AsyncGenerator<Uint8Array> {
  const output: Uint8Array[] = [];
  const rewrite: EntryVisitor = (entry) => {
    validateEntry(entry);
    if (onRoot && normalizeTarPath(entry.path) === "") onRoot(entry);
    const records = new Map(entry.records).set("path", `${prefix}/${entry.path}`);
    if (entry.type === "1") records.set("linkpath", `${prefix}/${entry.link}`);
    output.push(encodePaxHeader(records), entry.header);
    return {
      write: (chunk) => output.push(chunk),
      end: () => output.push(zeroBlock.subarray(0, paddingOf(entry.size))),
    };
  };
  for await (const _ of verifyTarComplete(archive, rewrite)) {
    if (output.length > 0) yield joinChunks(output.splice(0));
  }
  yield emptyArchive();
}

/** Hashes names, types, links, modes, owners and contents. Omits times, which filesystems round. */
export async function fingerprintTar(archive: AsyncIterable<Uint8Array>): Promise<string> {
  const hash = createHash("sha256");
  const bodyReader: BodyReader = { write: (chunk) => hash.update(chunk) };
  const add: EntryVisitor = ({ header, type, path, link, size, records }) => {
    const mode = Number.parseInt(textAt(header, 100, 8), 8) & 0o7777;
    const owner = [header.toString("latin1", 108, 124), records.get("uid"), records.get("gid")];
    hash.update(JSON.stringify([type, path, link, size, mode, owner]));
    return bodyReader;
  };
  for await (const _ of verifyTarComplete(archive, add));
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

function encodePaxHeader(records: ReadonlyMap<string, string>): Buffer {
  const lines = [...records].map(([key, value]) => {
    const line = ` ${key}=${value}\n`;
    // The length includes its own digits.
    return `${line.length + String(line.length + String(line.length).length).length}${line}`;
  });
  const text = lines.join("");
  // From the pool: a buffer of its own would cost more than the rest of this function.
  const blocks = Buffer.allocUnsafe(blockBytes + text.length + paddingOf(text.length)).fill(0);
  blocks.write("PaxHeader");
  blocks.write(text.length.toString(8).padStart(11, "0"), 124);
  blocks.write("x", 156);
  blocks.write("ustar\u000000", 257);
  blocks.write(computeChecksum(blocks).toString(8).padStart(6, "0"), 148);
  blocks.write(text, blockBytes, "latin1");
  return blocks;
}
