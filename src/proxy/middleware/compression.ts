// Decides whether and how a response is compressed, and adjusts its headers.

import { createFieldReader } from "./field-lines.ts";

/** In order of preference. */
const codings = ["br", "gzip"] as const;
export type Coding = (typeof codings)[number];

/** Smaller bodies fit in one packet anyway. */
const minBytes = 1_024;
/** Excludes event streams, each of which would hold a compressor's memory for hours. */
const textTypes =
  /^(?:text\/(?!event-stream)|font\/[ot]tf|image\/svg|application\/(?!grpc)(?:[\w.-]+\+|x-)?(?:json|ndjson|xml|javascript|yaml|wasm)\b)/i;

const read = {
  accepted: createFieldReader("accept-encoding"),
  coding: createFieldReader("content-encoding"),
  type: createFieldReader("content-type"),
  length: createFieldReader("content-length"),
  caching: createFieldReader("cache-control"),
  vary: createFieldReader("vary"),
};

/** Picks the coding that the request's Accept-Encoding prefers. */
export function negotiateCoding(lines: string): Coding | undefined {
  const weights = new Map<string, number>();
  for (const item of read.accepted(lines)?.toLowerCase().split(",") ?? []) {
    const [name = "", weight = "q=1"] = item.split(";").map((part) => part.trim());
    weights.set(name, Number(weight.slice("q=".length)));
  }
  const weightOf = (coding: Coding) => weights.get(coding) ?? weights.get("*") ?? 0;
  return codings.filter((each) => weightOf(each) > 0).sort((a, b) => weightOf(b) - weightOf(a))[0];
}

export function isCompressible(status: number, head: string): boolean {
  if (status < 200 || [204, 205, 206, 304].includes(status)) return false;
  if (read.coding(head) !== undefined || /no-transform/i.test(read.caching(head) ?? ""))
    return false;
  const length = Number(read.length(head) ?? minBytes);
  return length >= minBytes && textTypes.test(read.type(head) ?? "");
}

/** Adds `Vary`. Uncompressed variants need it too, or a cache would serve them to every client. */
export function withVary(head: string): string {
  return /accept-encoding|\*/i.test(read.vary(head) ?? "")
    ? head
    : `${head}Vary: Accept-Encoding\r\n`;
}

/** Rewrites a head for compression, dropping the fields that described the original bytes. */
export function toCompressedHead(head: string, coding: Coding): string {
  const kept = head
    .replace(
      /^(?:content-(?:length|md5|digest)|transfer-encoding|accept-ranges|trailer):.*\r\n/gim,
      "",
    )
    .replace(/^(etag:[ \t]*)"/im, '$1W/"');
  return `${kept}Content-Encoding: ${coding}\r\nTransfer-Encoding: chunked\r\n`;
}
