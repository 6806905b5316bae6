/** What the first octets of a TLS client say of whom it wants (RFC 8446 §4.1.2, RFC 6066 §3). */
export type Greeting =
  /** Nothing can be told before so many octets are there. */
  | { readonly kind: "incomplete"; readonly needsBytes: number }
  /** Without a name where it has none, or is no ClientHello. */
  | { readonly kind: "read"; readonly serverName?: string | undefined };

const handshakeRecord = 0x16;
const clientHello = 1;
const recordHeadBytes = 5;
/** With the largest keys a ClientHello has some 3,000 octets, in one record or a few. */
const helloMaxBytes = 32_768;
const recordsMax = 64;

export function readGreeting(bytes: Buffer): Greeting {
  let hello = Buffer.alloc(0);
  let at = 0;
  for (let records = 0; records < recordsMax; records += 1) {
    if (at < bytes.length && bytes[at] !== handshakeRecord) break;
    const body = at + recordHeadBytes;
    at = body + (bytes.length < body ? 0 : bytes.readUInt16BE(body - 2));
    if (at > helloMaxBytes) break;
    if (bytes.length < at) return { kind: "incomplete", needsBytes: at };
    hello = Buffer.concat([hello, bytes.subarray(body, at)]);
    if (hello[0] !== clientHello) break;
    if (endOf(hello, 1, 3) <= hello.length) return { kind: "read", serverName: nameIn(hello) };
  }
  return { kind: "read" };
}

function nameIn(hello: Buffer): string | undefined {
  // Type, length, version and random; then session, cipher suites and compressions.
  const extensions = endOf(hello, endOf(hello, endOf(hello, 38, 1), 2), 1);
  for (let at = extensions + 2; at + 4 <= hello.length; at = endOf(hello, at + 2, 2)) {
    if (hello.readUInt16BE(at) !== 0) continue;
    const list = hello.subarray(at + 4, endOf(hello, at + 2, 2));
    const end = endOf(list, 3, 2);
    const isHostName = list[2] === 0 && end <= list.length;
    return isHostName ? list.toString("latin1", 5, end).toLowerCase() : undefined;
  }
  return undefined;
}

/** Of a field that begins with its length; beyond all where not even that is there. */
function endOf(bytes: Buffer, at: number, lengthBytes: number): number {
  const start = at + lengthBytes;
  return start > bytes.length ? Infinity : start + bytes.readUIntBE(at, lengthBytes);
}
