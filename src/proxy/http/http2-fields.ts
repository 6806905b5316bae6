/**
 * Within the proxy a message is the text of HTTP/1.1, whatever its two ends speak: one parser judges
 * all requests, and rules know one form. Here heads are turned into that text, and back.
 */

/** Names and values in turn, as `node:http2` has them. */
export type FieldList = readonly string[];

/** They describe a connection of HTTP/1, and are an error in HTTP/2 (RFC 9113 §8.2.2). */
const ofConnection = new Set([
  "connection",
  "http2-settings",
  "keep-alive",
  "proxy-connection",
  "sec-websocket-accept",
  "te",
  "transfer-encoding",
  "upgrade",
]);

/** `node:http2` throws at any other name. */
const token = /^[\w!#$%&'*+.^`|~-]+$/;

export const chunkedLine = "transfer-encoding: chunked\r\n";

/** gRPC-Web is not meant: it is at home in HTTP/1. */
export function isGrpcType(contentType: string | undefined): boolean {
  return contentType !== undefined && /^application\/grpc(?:$|[+;])/.test(contentType);
}

/** Field lines, without what the caller says itself: pseudo-fields, host and length. */
export function linesOf(fields: FieldList): string {
  let text = "";
  let cookies = "";
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] ?? "";
    if (name[0] === ":" || name === "host" || name === "content-length") continue;
    // Clients cut them apart, to compress better (RFC 9113 §8.2.3).
    if (name === "cookie") cookies += `${cookies === "" ? "" : "; "}${fields[i + 1]}`;
    else text += `${name}: ${fields[i + 1]}\r\n`;
  }
  return cookies === "" ? text : `${text}cookie: ${cookies}\r\n`;
}

export type ReadFields = {
  readonly fields: string[];
  readonly host: string | undefined;
  readonly isChunked: boolean;
  /** -1 when it is not told. */
  readonly contentLength: number;
  /** Behind the blank line. */
  readonly end: number;
};

/** Reads lines that the proxy has checked or written, from `start` to the blank one. */
export function readLines(text: string, start: number): ReadFields {
  const fields: string[] = [];
  let host: string | undefined;
  let isChunked = false;
  let contentLength = -1;
  let at = start;
  for (let end = text.indexOf("\r", at); end > at; end = text.indexOf("\r", at)) {
    const colon = text.indexOf(":", at);
    const name = text.slice(at, colon).toLowerCase();
    const value = withoutBlanks(text, colon + 1, end);
    if (name === "transfer-encoding") isChunked = true;
    if (name === "content-length") contentLength = Number(value);
    if (name === "host") host = value;
    else if (!ofConnection.has(name) && token.test(name)) fields.push(name, value);
    at = end + 2;
  }
  return { fields, host, isChunked, contentLength, end: at + 2 };
}

/** `trim` would take the octet 0xA0 as well, with which a character of UTF-8 may end. */
function withoutBlanks(text: string, start: number, end: number): string {
  let from = start;
  let to = end;
  while (from < to && text.charCodeAt(from) <= 32) from += 1;
  while (to > from && text.charCodeAt(to - 1) <= 32) to -= 1;
  return text.slice(from, to);
}

/** For those calls of `node:http2` that take no list. */
export function byName(fields: FieldList): Record<string, string[]> {
  const named: Record<string, string[]> = Object.create(null);
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] ?? "";
    named[name] ??= [];
    named[name].push(fields[i + 1] ?? "");
  }
  return named;
}
