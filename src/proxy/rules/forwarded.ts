// Determines the original client behind trusted proxies, and writes the X-Forwarded headers.

import { parseBindAddress } from "../../model/spec/network/port-address.ts";
import { fieldReader } from "./field-lines.ts";

/** The client and its request, as the first trusted proxy saw them. */
export type Caller = {
  readonly address: string;
  readonly isTls: boolean;
  readonly host: string;
  /** The path prefix that earlier proxies stripped. */
  readonly prefix?: string | undefined;
  /** Further header lines from a trusted proxy. Absent for a direct client. */
  readonly vouched?: string;
};

type Hop = { readonly for?: string | undefined; readonly proto?: string; readonly host?: string };

const hopsMax = 32;
const read = {
  for: fieldReader("x-forwarded-for"),
  proto: fieldReader("x-forwarded-proto"),
  scheme: fieldReader("x-forwarded-scheme"),
  ssl: fieldReader("x-forwarded-ssl"),
  host: fieldReader("x-forwarded-host"),
  prefix: fieldReader("x-forwarded-prefix"),
  forwarded: fieldReader("forwarded"),
  realIp: fieldReader("x-real-ip"),
};
const passedLines =
  /^(?:x-forwarded-(?!(?:for|proto|host|prefix):)[a-z\d-]+|x-original-url|x-url-scheme|front-end-https):.*\r\n/gim;
const addressNames = /^(?:x-real-ip|cf-connecting-ip|true-client-ip)(?=:)/gim;

/**
 * Reads the forwarding headers from `peer`, a trusted proxy. Each proxy appends to the list, so the
 * client is the last untrusted hop. Earlier entries are the client's own claims.
 */
export function callerBehind(
  peer: Caller,
  lines: string,
  isTrusted: (address: string) => boolean,
): Caller {
  let { address } = peer;
  let first: Hop = {};
  for (const hop of hopsIn(lines).reverse()) {
    first = { ...first, ...hop };
    const named = addressOf(hop.for ?? "");
    address = named ?? address;
    if (named === undefined || !isTrusted(named)) break;
  }
  const ssl = read.ssl(lines)?.toLowerCase() === "on" ? "https" : undefined;
  const scheme = read.proto(lines) ?? first.proto ?? read.scheme(lines) ?? ssl;
  const isTls = scheme === undefined ? peer.isTls : /^(?:https|wss)\b/i.test(scheme);
  const said = (read.host(lines) ?? first.host)?.split(",").at(-1)?.trim() ?? "";
  const host = /^[\w.:[\]-]+$/.test(said) ? said : peer.host;
  // A proxy that sets one of these may pass on spoofed values of the others, so overwrite them all.
  const vouched = [
    ...(lines.match(passedLines) ?? []),
    ...[...new Set(lines.match(addressNames))].map((name) => `${name}: ${address}\r\n`),
    read.forwarded(lines) === undefined ? "" : standardLine({ address, isTls, host }),
  ];
  return { address, isTls, host, prefix: read.prefix(lines), vouched: vouched.join("") };
}

/** Formats the X-Forwarded headers for a replica. */
export function forwardingLines(
  { address, isTls }: Pick<Caller, "address" | "isTls">,
  host: string,
): string {
  return `X-Forwarded-For: ${address}\r\nX-Forwarded-Proto: ${isTls ? "https" : "http"}\r\nX-Forwarded-Host: ${host}\r\n`;
}

function standardLine({ address, isTls, host }: Caller): string {
  const node = address.includes(":") ? `"[${address}]"` : address;
  return `Forwarded: for=${node};proto=${isTls ? "https" : "http"};host="${host}"\r\n`;
}

function hopsIn(lines: string): Hop[] {
  // Ignore quoting: a client's unterminated quote would swallow what the proxy appended.
  const items = (list: string | undefined) => list?.split(",").slice(-hopsMax);
  return (
    items(read.for(lines))?.map((item) => ({ for: item.trim() })) ??
    items(read.forwarded(lines))?.map(standardHop) ?? [{ for: read.realIp(lines) }]
  );
}

/** Parses an RFC 7239 element, such as `for="[2001:db8::1]:4711";proto=https`. */
function standardHop(element: string): Hop {
  const pairs = element.matchAll(/(?:^|;)\s*(for|proto|host)="?([^";\s]*)/gi);
  return Object.fromEntries(pairs.map(([, name = "", value]) => [name.toLowerCase(), value]));
}

/** Strips brackets and port. Returns undefined for `unknown` and other non-addresses. */
function addressOf(node: string): string | undefined {
  return parseBindAddress(node.replace(/^(\[.*\]|[\d.]+):\w+$/, "$1")) || undefined;
}
