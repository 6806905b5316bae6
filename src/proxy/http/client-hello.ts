// Reads the SNI name and ALPN protocol from a TLS ClientHello, and normalizes host names.

/** The requested server name and the first ALPN protocol offered (RFC 7301). */
export type ClientHello = { readonly serverName?: string; readonly protocol?: string };

/** The result of parsing a TLS client's first bytes (RFC 8446 §4.1.2, RFC 6066 §3). */
export type ClientHelloResult =
  /** At least `needsBytes` are required in total. */
  | { readonly kind: "incomplete"; readonly needsBytes: number }
  /** `hello` is absent if the input is not a ClientHello. */
  | { readonly kind: "read"; readonly hello?: ClientHello };

const handshakeRecord = 0x16;
const clientHello = 1;
const nameExtension = 0;
const protocolsExtension = 16;
const recordHeadBytes = 5;
/** Even with the largest keys, a ClientHello is about 3,000 bytes in a few records. */
const helloMaxBytes = 32_768;
const recordsMax = 64;

export function parseClientHello(bytes: Buffer): ClientHelloResult {
  let hello: Buffer = Buffer.alloc(0);
  let at = 0;
  for (let records = 0; records < recordsMax; records += 1) {
    if (at < bytes.length && bytes[at] !== handshakeRecord) break;
    const body = at + recordHeadBytes;
    at = body + (bytes.length < body ? 0 : bytes.readUInt16BE(body - 2));
    if (at > helloMaxBytes) break;
    if (bytes.length < at) return { kind: "incomplete", needsBytes: at };
    const part = bytes.subarray(body, at);
    hello = records === 0 ? part : Buffer.concat([hello, part]);
    if (hello[0] !== clientHello) break;
    if (fieldEnd(hello, 1, 3) <= hello.length)
      return { kind: "read", hello: readExtensions(hello) };
  }
  return { kind: "read" };
}

function readExtensions(hello: Buffer): ClientHello {
  const found: { serverName?: string; protocol?: string } = {};
  // Skip type, length, version and random, then session id, cipher suites and compression methods.
  const extensions = fieldEnd(hello, fieldEnd(hello, fieldEnd(hello, 38, 1), 2), 1);
  for (let at = extensions + 2; at + 4 <= hello.length; at = fieldEnd(hello, at + 2, 2)) {
    const type = hello.readUInt16BE(at);
    if (type !== nameExtension && type !== protocolsExtension) continue;
    const list = hello.subarray(at + 4, fieldEnd(hello, at + 2, 2));
    const end = type === nameExtension ? fieldEnd(list, 3, 2) : fieldEnd(list, 2, 1);
    if (end > list.length) continue;
    if (type === protocolsExtension) found.protocol = list.toString("latin1", 3, end);
    else if (list[2] === 0) found.serverName = normalizeHostName(list.toString("latin1", 5, end));
  }
  return found;
}

/** Returns the end offset of a length-prefixed field, or Infinity if the prefix is cut off. */
function fieldEnd(bytes: Buffer, at: number, lengthBytes: number): number {
  const start = at + lengthBytes;
  return start > bytes.length ? Infinity : start + bytes.readUIntBE(at, lengthBytes);
}

/** Returns the wildcard that covers a name, by replacing its first label. */
export function toWildcardName(name: string): string {
  return name.replace(/^[^.]+/, "*");
}

/** Normalizes a host: lower case, without port and trailing dot. */
export function normalizeHostName(host: string): string {
  const lower = host.toLowerCase();
  const colon = lower.startsWith("[") ? lower.indexOf("]:") + 1 : lower.indexOf(":");
  const name = colon > 0 ? lower.slice(0, colon) : lower;
  return name.endsWith(".") ? name.slice(0, -1) : name;
}
