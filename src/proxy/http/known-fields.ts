// The header fields that the proxy interprets or strips, with a fast lookup by name.

import { asciiBytes, equalsFolded } from "./byte-classes.ts";

/**
 * Fields with which a client could spoof its origin. Some applications trust them by default, so
 * they are stripped. The proxy sets X-Forwarded-For, -Proto and -Host itself.
 */
const spoofableFields: readonly string[] = [
  "forwarded",
  "forwarded-for",
  "x-forwarded",
  "x-original-forwarded-for",
  // These override the scheme, or the path that middleware has checked.
  "front-end-https",
  "x-url-scheme",
  "x-original-url",
  "x-rewrite-url",
  // Read by Go and Node.js middleware, Rails, and widely copied PHP and Java snippets.
  "client-ip",
  "http-client-ip",
  "http-x-forwarded-for",
  "proxy-client-ip",
  "true-client-ip",
  "wl-proxy-client-ip",
  "x-client-ip",
  "x-cluster-client-ip",
  "x-originating-ip",
  "x-real-ip",
  "x-remote-addr",
  "x-remote-ip",
  // Set by some providers' edges, and trusted by libraries wherever they run.
  "appengine-user-ip",
  "cf-connecting-ip",
  "cf-connecting-ipv6",
  "cf-pseudo-ipv4",
  "do-connecting-ip",
  "fastly-client-ip",
  "fly-client-ip",
  "x-appengine-user-ip",
  "x-azure-clientip",
  "x-envoy-external-address",
  // httpoxy: CGI programs would see it as HTTP_PROXY and use it for their own requests.
  "proxy",
];

/** Every field with this prefix is stripped as well. */
export const forwardedFieldPrefix = asciiBytes("x-forwarded-");

export type FieldAction =
  | "connection"
  | "content-length"
  | "drop"
  | "drop-from-request"
  | "expect"
  | "host"
  | "transfer-encoding"
  | "upgrade";

/**
 * The fields that the proxy acts on. All others are copied unread. Variants with other separators
 * (`X_Forwarded_For`) are stripped from requests, since applications may treat them as equal.
 */
const knownFields: Readonly<Record<string, FieldAction>> = {
  host: "host",
  connection: "connection",
  "content-length": "content-length",
  "transfer-encoding": "transfer-encoding",
  upgrade: "upgrade",
  expect: "expect",
  te: "drop",
  "keep-alive": "drop",
  "proxy-connection": "drop",
  "proxy-authorization": "drop",
  "proxy-authenticate": "drop",
  "http2-settings": "drop",
  ...Object.fromEntries(spoofableFields.map((name) => [name, "drop-from-request" as const])),
};

type KnownField = { readonly name: Uint8Array; readonly action: FieldAction };

/** Hashes a name by length and first letter, so that most fields cost one lookup. */
function hashName(length: number, first = 0): number {
  return ((length & 31) << 5) | (first & 31);
}

const slots = Array.from<KnownField[] | undefined>({ length: 1_024 });
for (const [text, action] of Object.entries(knownFields)) {
  const name = asciiBytes(text);
  const slot = hashName(name.length, name[0]);
  slots[slot] = [...(slots[slot] ?? []), { name, action }];
}

/** Finds the known field that the name at `start` equals, ignoring case and separators. */
export function findKnownField(
  bytes: Uint8Array,
  start: number,
  length: number,
): KnownField | undefined {
  const candidates = slots[hashName(length, bytes[start])];
  if (candidates === undefined) return undefined;
  for (const known of candidates) {
    if (known.name.length === length && equalsFolded(bytes, start, known.name)) return known;
  }
  return undefined;
}

/** Fields that a Connection header must not be able to remove. */
export const protectedFields = new Set([
  "host",
  "content-length",
  "transfer-encoding",
  "content-type",
  "authorization",
  "cookie",
  "cache-control",
  "forwarded",
  "x-forwarded-for",
  "x-forwarded-host",
  "x-forwarded-proto",
  "x-real-ip",
]);

/**
 * Whether a trailer line may be forwarded. Some servers merge trailers into the headers, which
 * would reintroduce fields that were checked or stripped.
 */
export function isAllowedTrailer(line: string): boolean {
  const name = /^[\w.-]+(?=:)/.exec(line)?.[0].toLowerCase().replace(/[_.]/g, "-");
  if (name === undefined || name.startsWith("x-forwarded-")) return false;
  return !Object.hasOwn(knownFields, name) && !protectedFields.has(name);
}
