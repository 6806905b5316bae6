/**
 * Converts between HTTP/2 header lists and HTTP/1.1 text. Inside the proxy every message is
 * HTTP/1.1 text, so that one parser validates all requests and middleware handles one format.
 */

/** Alternating names and values, as in `node:http2` raw headers. */
export type FieldList = readonly string[];

/** Connection-specific fields, which are an error in HTTP/2 (RFC 9113 §8.2.2). */
const connectionFields = new Set([
  "connection",
  "http2-settings",
  "keep-alive",
  "proxy-connection",
  "sec-websocket-accept",
  "te",
  "transfer-encoding",
  "upgrade",
]);

/** `node:http2` throws on any other name. */
const token = /^[\w!#$%&'*+.^`|~-]+$/;

export const chunkedLine = "transfer-encoding: chunked\r\n";

/** Excludes gRPC-Web, which works over HTTP/1. */
export function isGrpcType(contentType: string | undefined): boolean {
  return contentType !== undefined && /^application\/grpc(?:$|[+;])/.test(contentType);
}

/** Formats field lines, except pseudo-headers, host and length, which the caller writes. */
export function formatFieldLines(fields: FieldList): string {
  let text = "";
  let cookies = "";
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] ?? "";
    if (name[0] === ":" || name === "host" || name === "content-length") continue;
    // Clients split cookies for better compression (RFC 9113 §8.2.3).
    if (name === "cookie") cookies += `${cookies === "" ? "" : "; "}${fields[i + 1]}`;
    else text += `${name}: ${fields[i + 1]}\r\n`;
  }
  return cookies === "" ? text : `${text}cookie: ${cookies}\r\n`;
}

export type ParsedFields = {
  readonly fields: string[];
  readonly host: string | undefined;
  readonly isChunked: boolean;
  /** -1 if absent. */
  readonly contentLength: number;
  /** Offset after the blank line. */
  readonly end: number;
};

/** Parses already validated field lines, from `start` to the blank line. */
export function parseFieldLines(text: string, start: number): ParsedFields {
  const fields: string[] = [];
  let host: string | undefined;
  let isChunked = false;
  let contentLength = -1;
  let at = start;
  for (let end = text.indexOf("\r", at); end > at; end = text.indexOf("\r", at)) {
    const colon = text.indexOf(":", at);
    const name = text.slice(at, colon).toLowerCase();
    const value = sliceTrimmed(text, colon + 1, end);
    if (name === "transfer-encoding") isChunked = true;
    if (name === "content-length") contentLength = Number(value);
    if (name === "host") host = value;
    else if (!connectionFields.has(name) && token.test(name)) fields.push(name, value);
    at = end + 2;
  }
  return { fields, host, isChunked, contentLength, end: at + 2 };
}

/** `trim` would also strip 0xA0, which can be the last byte of a UTF-8 character. */
function sliceTrimmed(text: string, start: number, end: number): string {
  let from = start;
  let to = end;
  while (from < to && text.charCodeAt(from) <= 32) from += 1;
  while (to > from && text.charCodeAt(to - 1) <= 32) to -= 1;
  return text.slice(from, to);
}

/** Groups fields by name, for the `node:http2` methods that do not accept a list. */
export function groupFieldsByName(fields: FieldList): Record<string, string[]> {
  const grouped: Record<string, string[]> = Object.create(null);
  for (let i = 0; i < fields.length; i += 2) {
    const name = fields[i] ?? "";
    grouped[name] ??= [];
    grouped[name].push(fields[i + 1] ?? "");
  }
  return grouped;
}
