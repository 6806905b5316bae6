// Translates an HTTP/2 request head into HTTP/1.1 text.

import { chunkedLine, type FieldList, formatFieldLines, isGrpcType } from "./http2-fields.ts";

type Http2Headers = {
  readonly [N in
    | ":method"
    | ":path"
    | ":authority"
    | "host"
    | "content-length"
    | "content-type"
    | "trailer"]?: string | undefined;
} & { readonly ":protocol"?: unknown };

/**
 * Returns the HTTP/1 framing header for an HTTP/2 body. Only chunked bodies can have trailers, so
 * Content-Length is used only if none are expected.
 */
export function formatFramingHeader(
  headers: Pick<Http2Headers, "content-length" | "content-type" | "trailer">,
): string {
  const length = headers["content-length"];
  const mayHaveTrailers = headers.trailer !== undefined || isGrpcType(headers["content-type"]);
  return length === undefined || mayHaveTrailers ? chunkedLine : `content-length: ${length}\r\n`;
}

type Request = {
  readonly headers: Http2Headers;
  readonly fields: FieldList;
  readonly hasBody: boolean;
  /** HTTP/2 WebSockets have no key (RFC 8441 §5), but the HTTP/1 upstream needs one. */
  readonly makeSocketKey: () => string;
};

/** Formats the head without validating it. The HTTP/1 parser does that. */
export function formatRequestHead({ headers, fields, hasBody, makeSocketKey }: Request): string {
  const { ":method": method, ":path": path = "/", host } = headers;
  const authority = headers[":authority"] ?? host ?? "";
  const hasHostMismatch = host !== undefined && host.toLowerCase() !== authority.toLowerCase();
  const rest = ` ${path} HTTP/1.1\r\nhost: ${authority}\r\n${hasHostMismatch ? `host: ${host}\r\n` : ""}${formatFieldLines(fields)}`;
  if (headers[":protocol"] === "websocket") {
    return `GET${rest}connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-key: ${makeSocketKey()}\r\n\r\n`;
  }
  if (hasBody) return `${method}${rest}${formatFramingHeader(headers)}\r\n`;
  // Some servers require a length for methods that usually have a body.
  const expectsBody = method === "POST" || method === "PUT" || method === "PATCH";
  return `${method}${rest}${expectsBody ? "content-length: 0\r\n" : ""}\r\n`;
}
