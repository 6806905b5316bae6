/**
 * Reads and writes DNS messages, keeping records as raw bytes. Upstream records pass through
 * unchanged: re-encoding would lose name compression and halve what fits in a datagram.
 */
import { encodeFrame, type FrameFormat, FrameReader } from "../../../../lib/frames.ts";

export const recordTypes = {
  a: 1,
  cname: 5,
  ptr: 12,
  srv: 33,
  opt: 41,
  ixfr: 251,
  axfr: 252,
  any: 255,
};
export const internetClass = 1;

export const responseCodes = { noError: 0, formErr: 1, servFail: 2, nxDomain: 3, notImp: 4 };

/** Masks for the header's flags field. */
export const flagBits = {
  response: 0x8000,
  opcode: 0x7800,
  authoritative: 0x0400,
  truncated: 0x0200,
  recursionDesired: 0x0100,
  recursionAvailable: 0x0080,
  authentic: 0x0020,
  checkingDisabled: 0x0010,
  code: 0x000f,
};

export const dnsHeaderBytes = 12;
export const messageMaxBytes = 0xffff;
/** The largest payload that avoids fragmentation on common paths. */
export const datagramMaxBytes = 1232;

const nameMaxBytes = 255;
const labelMaxBytes = 63;
const pointerMark = 0xc0;
/** Type, class, TTL and length, between a record's name and its data. */
export const recordFieldsBytes = 10;

export type DnsQuestion = {
  /** Without the trailing dot. */
  readonly name: string;
  readonly type: number;
  readonly class: number;
  readonly bytes: Buffer;
};

/** EDNS (RFC 6891) is hop-by-hop, so its options are not forwarded. */
type Edns = {
  readonly maxBytes: number;
  readonly upperCode: number;
  readonly version: number;
  readonly wantsSignatures: boolean;
};

export type DnsMessage = {
  readonly id: number;
  readonly flags: number;
  readonly question?: DnsQuestion | undefined;
  /**
   * Answer, authority and additional records. They point to earlier names, so only trailing records
   * may be dropped.
   */
  readonly sections?: readonly (readonly Buffer[])[] | undefined;
  readonly edns?: Edns | undefined;
};

/** Returns undefined if malformed. For a truncated message, returns the complete records. */
export function readMessage(bytes: Buffer): DnsMessage | undefined {
  if (bytes.length < dnsHeaderBytes) return undefined;
  const [id, flags] = [bytes.readUInt16BE(0), bytes.readUInt16BE(2)];
  const questions = bytes.readUInt16BE(4);
  if (questions === 0) return { id, flags };
  const question = questions === 1 ? readQuestion(bytes) : undefined;
  if (question === undefined) return undefined;
  const { isComplete, ...records } = readRecords(bytes, dnsHeaderBytes + question.bytes.length);
  return isComplete || flags & flagBits.truncated ? { id, flags, question, ...records } : undefined;
}

function readQuestion(bytes: Buffer): DnsQuestion | undefined {
  const labels: string[] = [];
  let at = dnsHeaderBytes;
  for (let length = bytes[at]; length !== 0; length = bytes[at]) {
    if (length === undefined || length > labelMaxBytes) return undefined;
    labels.push(bytes.toString("latin1", at + 1, at + 1 + length).replaceAll(".", "\\046"));
    at += 1 + length;
    if (at - dnsHeaderBytes >= nameMaxBytes) return undefined;
  }
  if (at + 5 > bytes.length) return undefined;
  return {
    name: labels.join("."),
    type: bytes.readUInt16BE(at + 1),
    class: bytes.readUInt16BE(at + 3),
    bytes: bytes.subarray(dnsHeaderBytes, at + 5),
  };
}

function readRecords(bytes: Buffer, start: number) {
  const sections: Buffer[][] = [[], [], []];
  let edns: Edns | undefined;
  let at = start;
  for (const [index, section] of sections.entries()) {
    for (let left = bytes.readUInt16BE(6 + 2 * index); left > 0; left--) {
      const fields = endOfName(bytes, at);
      const end = endOfRecord(bytes, fields);
      if (end > bytes.length) return { sections, edns, isComplete: false };
      if (bytes.readUInt16BE(fields) === recordTypes.opt) edns = readEdns(bytes, fields);
      // Drop additional records after OPT: their offsets would shift, and they are optional.
      else if (edns === undefined) section.push(bytes.subarray(at, end));
      at = end;
    }
  }
  return { sections, edns, isComplete: true };
}

/** Returns the offset after a name, which is out of bounds if the name is malformed. */
function endOfName(bytes: Buffer, start: number): number {
  let at = start;
  for (let length = bytes[at]; length; length = bytes[at]) {
    if (length > labelMaxBytes) return length >= pointerMark ? at + 2 : Number.POSITIVE_INFINITY;
    at += 1 + length;
  }
  return at + 1;
}

function endOfRecord(bytes: Buffer, fields: number): number {
  const data = fields + recordFieldsBytes;
  return data > bytes.length ? data : data + bytes.readUInt16BE(data - 2);
}

function readEdns(bytes: Buffer, fields: number): Edns {
  return {
    maxBytes: bytes.readUInt16BE(fields + 2),
    upperCode: bytes.readUInt8(fields + 4),
    version: bytes.readUInt8(fields + 5),
    wantsSignatures: bytes.readUInt8(fields + 6) >= 0x80,
  };
}

function writeEdns({ maxBytes, upperCode, version, wantsSignatures }: Edns): Buffer {
  const fields = [maxBytes, (upperCode << 8) | version, wantsSignatures ? 0x8000 : 0];
  return Buffer.concat([Buffer.of(0), encodeUint16s(recordTypes.opt, ...fields, 0)]);
}

/** Writes as many records as fit, since musl before 1.2.4 does not retry over TCP. */
export function writeMessage(message: DnsMessage, maxBytes = messageMaxBytes): Buffer {
  const [answers = [], authorities = [], additionals = []] = message.sections ?? [];
  const first = message.question === undefined ? [] : [message.question.bytes];
  const last = message.edns === undefined ? [] : [writeEdns(message.edns)];
  let remaining = maxBytes - dnsHeaderBytes - (first[0]?.length ?? 0) - (last[0]?.length ?? 0);
  const fits = ({ length }: Buffer) => {
    remaining -= length;
    return remaining >= 0;
  };
  const needed = [first, answers.filter(fits), authorities.filter(fits)];
  const flags = message.flags | (remaining < 0 ? flagBits.truncated : 0);
  const parts = [...needed, additionals.every(fits) ? [...additionals, ...last] : last];
  const header = encodeUint16s(message.id, flags, ...parts.map(({ length }) => length));
  return Buffer.concat([header, ...parts.flat()]);
}

/** Returns a compression pointer to `offset`, or undefined if it is out of range. */
export function pointerTo(offset: number): Buffer | undefined {
  return offset < 0x4000 ? encodeUint16s((pointerMark << 8) | offset) : undefined;
}

/** RFC 1035, section 4.2.2. */
const tcpFormat: FrameFormat = { lengthBytes: 2 };

/** Adds the length prefix for TCP. */
export function frameDnsMessage(message: Buffer): Buffer {
  return encodeFrame(tcpFormat, message);
}

/** Yields the messages of a TCP connection, reading only on demand. */
export async function* readDnsFrames(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const reader = new FrameReader(tcpFormat);
  for await (const chunk of chunks) {
    for (const { payload } of reader.push(chunk)) yield payload;
  }
}

function encodeUint16s(...values: readonly number[]): Buffer {
  return Buffer.from(values.flatMap((value) => [value >> 8, value & 0xff]));
}
