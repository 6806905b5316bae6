import { readAddress } from "../../model/spec/network/port-address.ts";
import { fieldReader } from "./field-lines.ts";

/** Who asks for what, as the first proxy on the way saw it. */
export type Caller = {
  readonly address: string;
  readonly isTls: boolean;
  readonly host: string;
  /** What proxies have taken from the front of the path. */
  readonly prefix?: string | undefined;
  /** Further lines of a trusted proxy; absent where there is none. */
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
 * What `peer`, a trusted proxy, says in these fields. Each proxy adds to what it was told, so the
 * client is the last one that is not trusted: all before it is that one's own word.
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
  // A proxy that writes one of these may pass the others on from its client: all say the same.
  const vouched = [
    ...(lines.match(passedLines) ?? []),
    ...[...new Set(lines.match(addressNames))].map((name) => `${name}: ${address}\r\n`),
    read.forwarded(lines) === undefined ? "" : standardLine({ address, isTls, host }),
  ];
  return { address, isTls, host, prefix: read.prefix(lines), vouched: vouched.join("") };
}

/** What a replica is told of it. */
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
  // Quotes are not minded: one that a client leaves open would swallow what the proxy has added.
  const items = (list: string | undefined) => list?.split(",").slice(-hopsMax);
  return (
    items(read.for(lines))?.map((item) => ({ for: item.trim() })) ??
    items(read.forwarded(lines))?.map(standardHop) ?? [{ for: read.realIp(lines) }]
  );
}

/** `for="[2001:db8::1]:4711";proto=https`, of RFC 7239. */
function standardHop(element: string): Hop {
  const pairs = element.matchAll(/(?:^|;)\s*(for|proto|host)="?([^";\s]*)/gi);
  return Object.fromEntries(pairs.map(([, name = "", value]) => [name.toLowerCase(), value]));
}

/** Without brackets and port; undefined for `unknown` and the like. */
function addressOf(node: string): string | undefined {
  return readAddress(node.replace(/^(\[.*\]|[\d.]+):\w+$/, "$1")) || undefined;
}
