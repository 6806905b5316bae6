// Strict parsers for HTTP/1 request and response heads.

import { asciiBytes, equalsAt, isFieldText, isTargetText, isToken } from "./byte-classes.ts";
import {
  HeaderFields,
  type Incomplete,
  incomplete,
  type Malformed,
  malformed,
} from "./header-fields.ts";

/** Includes the request line. */
export const requestHeadMaxBytes = 16_384;
/** Larger than for requests, since applications set large cookies and policies. */
export const responseHeadMaxBytes = 65_536;

/** Classifies methods by how safe they are to retry. */
export type MethodKind = "get" | "head" | "idempotent" | "other";

/** The parts common to requests and responses: framing, connection options and fields to strip. */
export type MessageHead = {
  /**
   * The bytes up to `end` as Latin-1. Decoded once, since slicing a string needs no native call.
   */
  readonly text: string;
  readonly isHttp10: boolean;
  /** Offset of the first field. */
  readonly fieldsStart: number;
  /** Offset of the body, after the blank line. */
  readonly end: number;
  /** -1 when the field is absent. */
  readonly contentLength: number;
  readonly isChunked: boolean;
  readonly asksClose: boolean;
  readonly asksKeepAlive: boolean;
  /** The Upgrade field's value, when Connection also names `upgrade`. */
  readonly upgrade: string | undefined;
  /** Ascending start and end offsets of the hop-by-hop and forwarding fields to strip. */
  readonly dropped: readonly number[];
};

export type RequestHead = MessageHead & {
  readonly kind: "request";
  readonly method: MethodKind;
  /** The request line to forward, in origin-form and with its CRLF. */
  readonly startLine: string;
  readonly target: string;
  /** Empty in HTTP/1.0 without a Host field. */
  readonly host: string;
  readonly expectsContinue: boolean;
};

export type ResponseHead = MessageHead & { readonly kind: "response"; readonly status: number };

/** Parses a request head. Rejects anything ambiguous, since the upstream's parser is unknown. */
export function parseRequestHead(
  bytes: Buffer,
  start: number,
  end: number,
): RequestHead | Incomplete | Malformed {
  const line = readRequestLine(bytes, start, end);
  if (line.kind !== "line") return line;
  const fields = new HeaderFields(bytes, true);
  const headEnd = fields.read(line.end, end, line.isHttp10);
  if (typeof headEnd !== "number") {
    const isTooLong = headEnd.kind === "incomplete" && end - start > requestHeadMaxBytes;
    return isTooLong ? malformed(431) : headEnd;
  }
  if (headEnd - start > requestHeadMaxBytes) return malformed(431);
  const text = bytes.toString("latin1", 0, headEnd);
  const host = text.slice(fields.hostStart, fields.hostEnd);
  if (host === "" && !line.isHttp10) return malformed(400);
  const method = text.slice(start, line.methodEnd);
  const rawTarget = text.slice(line.methodEnd + 1, line.targetEnd);
  const target = toOriginForm(rawTarget, host, method);
  if (target === undefined) return malformed(400);
  const startLine =
    target === rawTarget
      ? text.slice(start, line.end)
      : `${method} ${target} HTTP/1.${line.isHttp10 ? 0 : 1}\r\n`;
  return {
    kind: "request",
    text,
    method: classifyMethod(method),
    startLine,
    target,
    host,
    expectsContinue: fields.expectsContinue,
    // Spelled out here and below, since a spread would cost more than parsing the head.
    isHttp10: line.isHttp10,
    fieldsStart: line.end,
    end: headEnd,
    contentLength: fields.contentLength,
    isChunked: fields.isChunked,
    asksClose: fields.asksClose,
    asksKeepAlive: fields.asksKeepAlive,
    upgrade: fields.upgrade,
    dropped: fields.dropped,
  };
}

/** Parses a response head. `repairResponse` may still salvage one that is rejected here. */
export function parseResponseHead(
  bytes: Buffer,
  start: number,
  end: number,
): ResponseHead | Incomplete | Malformed {
  const line = readStatusLine(bytes, start, end);
  if (line.kind !== "line") return line;
  const fields = new HeaderFields(bytes, false);
  const headEnd = fields.read(line.end, end, line.isHttp10);
  if (typeof headEnd !== "number") {
    const isTooLong = end - start > responseHeadMaxBytes;
    return headEnd.kind === "malformed" || isTooLong ? malformed(502) : headEnd;
  }
  if (headEnd - start > responseHeadMaxBytes) return malformed(502);
  return {
    kind: "response",
    text: bytes.toString("latin1", 0, headEnd),
    status: line.status,
    isHttp10: line.isHttp10,
    fieldsStart: line.end,
    end: headEnd,
    contentLength: fields.contentLength,
    isChunked: fields.isChunked,
    asksClose: fields.asksClose,
    asksKeepAlive: fields.asksKeepAlive,
    upgrade: fields.upgrade,
    dropped: fields.dropped,
  };
}

/** Whether the sender intends to reuse the connection. */
export function isKeptAlive(head: MessageHead): boolean {
  return !head.asksClose && (!head.isHttp10 || head.asksKeepAlive);
}

/** Returns the field lines to forward, without the blank line. */
export function sliceForwardedFields(head: MessageHead, start = head.fieldsStart): string {
  const end = head.end - 2;
  const { text, dropped } = head;
  let kept = "";
  let position = start;
  for (let i = 0; i < dropped.length; i += 2) {
    kept += text.slice(position, dropped[i]);
    position = dropped[i + 1] ?? end;
  }
  return kept + text.slice(position, end);
}

type RequestLine = {
  readonly kind: "line";
  readonly methodEnd: number;
  readonly targetEnd: number;
  readonly isHttp10: boolean;
  readonly end: number;
};

const lineFeed = 10;
const carriageReturn = 13;
const space = 32;
const zero = 48;
const versionBytes = asciiBytes(" HTTP/");
const connectBytes = asciiBytes("CONNECT ");
const methodMaxBytes = 20;

function readRequestLine(
  bytes: Buffer,
  start: number,
  end: number,
): RequestLine | Incomplete | Malformed {
  let position = start;
  while (position < end && isToken[bytes[position] ?? 0] === 1) position += 1;
  const methodEnd = position;
  if (methodEnd - start > methodMaxBytes) return malformed(400);
  if (position >= end) return incomplete;
  if (bytes[position] !== space || methodEnd === start) return malformed(400);
  position += 1;
  const targetStart = position;
  while (position < end && isTargetText[bytes[position] ?? 0] === 1) position += 1;
  if (position - targetStart > requestHeadMaxBytes) return malformed(414);
  if (position >= end) return incomplete;
  if (bytes[position] !== space || position === targetStart) return malformed(400);
  // The rest is ` HTTP/1.1` and CRLF: 11 bytes, of which only the minor version varies.
  if (end - position < 11) return incomplete;
  if (!equalsAt(bytes, position, versionBytes)) return malformed(400);
  const minor = (bytes[position + 8] ?? 0) - zero;
  const isVersion1 = bytes[position + 6] === 49 && bytes[position + 7] === 46;
  if (!isVersion1 || (minor !== 0 && minor !== 1)) return malformed(505);
  if (bytes[position + 9] !== carriageReturn || bytes[position + 10] !== lineFeed) {
    return malformed(400);
  }
  // This is not a forward proxy.
  if (equalsAt(bytes, start, connectBytes)) return malformed(405);
  return {
    kind: "line",
    methodEnd,
    targetEnd: position,
    isHttp10: minor === 0,
    end: position + 11,
  };
}

/** Converts a target to origin-form. Returns undefined if its form is not accepted. */
function toOriginForm(target: string, host: string, method: string): string | undefined {
  if (target.startsWith("/")) return target;
  if (target === "*") return method === "OPTIONS" ? target : undefined;
  const authority = /^http:\/\/([^/?]+)/i.exec(target);
  // If the authority differed from Host, the proxy and the upstream would disagree on the host.
  if (authority?.[1]?.toLowerCase() !== host.toLowerCase()) return undefined;
  const rest = target.slice(authority[0].length);
  return rest.startsWith("/") ? rest : `/${rest}`;
}

function classifyMethod(method: string): MethodKind {
  switch (method) {
    case "GET":
      return "get";
    case "HEAD":
      return "head";
    case "PUT":
    case "DELETE":
    case "OPTIONS":
    case "TRACE":
      return "idempotent";
    default:
      return "other";
  }
}

type StatusLine = {
  readonly kind: "line";
  readonly status: number;
  readonly isHttp10: boolean;
  readonly end: number;
};

const statusLineStart = asciiBytes("HTTP/1.");

function readStatusLine(
  bytes: Buffer,
  start: number,
  end: number,
): StatusLine | Incomplete | Malformed {
  if (end - start < 14) return incomplete;
  if (!equalsAt(bytes, start, statusLineStart)) return malformed(502);
  const minor = (bytes[start + 7] ?? 0) - zero;
  if ((minor !== 0 && minor !== 1) || bytes[start + 8] !== space) return malformed(502);
  let status = 0;
  for (let i = start + 9; i < start + 12; i += 1) {
    const digit = (bytes[i] ?? 0) - zero;
    if (digit < 0 || digit > 9) return malformed(502);
    status = status * 10 + digit;
  }
  if (status < 100) return malformed(502);
  let position = start + 12;
  if (bytes[position] === space) {
    position += 1;
    while (position < end && isFieldText[bytes[position] ?? 0] === 1) position += 1;
    if (position + 1 >= end)
      return end - start > responseHeadMaxBytes ? malformed(502) : incomplete;
  }
  if (bytes[position] !== carriageReturn || bytes[position + 1] !== lineFeed) {
    return malformed(502);
  }
  return { kind: "line", status, isHttp10: minor === 0, end: position + 2 };
}
