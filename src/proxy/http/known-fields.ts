import { bytesOf, equalsFolded } from "./octets.ts";

/**
 * Fields by which a request could say where it comes from. The proxy says so itself, in
 * X-Forwarded-For, -Proto and -Host; what applications read in its place, without being told
 * to, would be the client's own word, and does not travel on.
 */
const claims: readonly string[] = [
  "forwarded",
  "forwarded-for",
  "x-forwarded",
  "x-original-forwarded-for",
  // Other words for the scheme, and for a path that no rule has seen.
  "front-end-https",
  "x-url-scheme",
  "x-original-url",
  "x-rewrite-url",
  // Middleware for Go and Node, Rails, and what is copied from answer to answer for PHP and Java.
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
  // What the entrances of some providers write, and libraries believe wherever they run.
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
  // CGI programs would take it for the proxy of their own requests, which HTTP_PROXY names.
  "proxy",
];

/** So does every field whose name begins like this. */
export const claimPrefix = bytesOf("x-forwarded-");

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
 * The fields that mean something to the proxy; all others are copied unread. Each of them may
 * mean the same to an application when it is written with other separators (`X_Forwarded_For`),
 * which no honest client does: a request loses those.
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
  ...Object.fromEntries(claims.map((name) => [name, "drop-from-request" as const])),
};

type KnownField = { readonly name: Uint8Array; readonly action: FieldAction };

/** By the length of a name and its first letter, so that most fields cost one look-up. */
function slotOf(length: number, first = 0): number {
  return ((length & 31) << 5) | (first & 31);
}

const slots = Array.from<KnownField[] | undefined>({ length: 1_024 });
for (const [text, action] of Object.entries(knownFields)) {
  const name = bytesOf(text);
  const slot = slotOf(name.length, name[0]);
  slots[slot] = [...(slots[slot] ?? []), { name, action }];
}

/** The field that a program which folds names would take the one at `start` for. */
export function knownField(
  bytes: Uint8Array,
  start: number,
  length: number,
): KnownField | undefined {
  const candidates = slots[slotOf(length, bytes[start])];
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
 * Whether a line may stand behind a body. Some servers add trailers to the head, where they would
 * say what was checked or removed there.
 */
export function mayTrail(line: string): boolean {
  const name = /^[\w.-]+(?=:)/.exec(line)?.[0].toLowerCase().replace(/[_.]/g, "-");
  if (name === undefined || name.startsWith("x-forwarded-")) return false;
  return !Object.hasOwn(knownFields, name) && !protectedFields.has(name);
}
