/** Of a ClientHello: whom it wants, and the first protocol that it offers (RFC 7301). */
export type Hello = { readonly serverName?: string; readonly protocol?: string };

/** What the first octets of a TLS client say of whom it wants (RFC 8446 §4.1.2, RFC 6066 §3). */
export type Greeting =
  /** Nothing can be told before so many octets are there. */
  | { readonly kind: "incomplete"; readonly needsBytes: number }
  /** Without `hello` where it is none. */
  | { readonly kind: "read"; readonly hello?: Hello };

const handshakeRecord = 0x16;
const clientHello = 1;
const nameExtension = 0;
const protocolsExtension = 16;
const recordHeadBytes = 5;
/** With the largest keys a ClientHello has some 3,000 octets, in one record or a few. */
const helloMaxBytes = 32_768;
const recordsMax = 64;

export function readGreeting(bytes: Buffer): Greeting {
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
    if (endOf(hello, 1, 3) <= hello.length) return { kind: "read", hello: readHello(hello) };
  }
  return { kind: "read" };
}

function readHello(hello: Buffer): Hello {
  const found: { serverName?: string; protocol?: string } = {};
  // Type, length, version and random; then session, cipher suites and compressions.
  const extensions = endOf(hello, endOf(hello, endOf(hello, 38, 1), 2), 1);
  for (let at = extensions + 2; at + 4 <= hello.length; at = endOf(hello, at + 2, 2)) {
    const type = hello.readUInt16BE(at);
    if (type !== nameExtension && type !== protocolsExtension) continue;
    const list = hello.subarray(at + 4, endOf(hello, at + 2, 2));
    const end = type === nameExtension ? endOf(list, 3, 2) : endOf(list, 2, 1);
    if (end > list.length) continue;
    if (type === protocolsExtension) found.protocol = list.toString("latin1", 3, end);
    else if (list[2] === 0) found.serverName = hostName(list.toString("latin1", 5, end));
  }
  return found;
}

/** Of a field that begins with its length; beyond all where not even that is there. */
function endOf(bytes: Buffer, at: number, lengthBytes: number): number {
  const start = at + lengthBytes;
  return start > bytes.length ? Infinity : start + bytes.readUIntBE(at, lengthBytes);
}

/** The wildcard that stands for a name: for its first label, and no more. */
export function wildcardOf(name: string): string {
  return name.replace(/^[^.]+/, "*");
}

/** Lower-case, without port and without the root's dot. */
export function hostName(host: string): string {
  const lower = host.toLowerCase();
  const colon = lower.startsWith("[") ? lower.indexOf("]:") + 1 : lower.indexOf(":");
  const name = colon > 0 ? lower.slice(0, colon) : lower;
  return name.endsWith(".") ? name.slice(0, -1) : name;
}
