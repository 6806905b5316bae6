// Translates an HTTP/2 request head into HTTP/1.1 text.

import { chunkedLine, type FieldList, isGrpcType, linesOf } from "./http2-fields.ts";

type Named = {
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
export function framingLine(
  named: Pick<Named, "content-length" | "content-type" | "trailer">,
): string {
  const length = named["content-length"];
  const mayTrail = named.trailer !== undefined || isGrpcType(named["content-type"]);
  return length === undefined || mayTrail ? chunkedLine : `content-length: ${length}\r\n`;
}

type Request = {
  readonly named: Named;
  readonly fields: FieldList;
  readonly hasBody: boolean;
  /** HTTP/2 WebSockets have no key (RFC 8441 §5), but the HTTP/1 upstream needs one. */
  readonly makeSocketKey: () => string;
};

/** Formats the head without validating it. The HTTP/1 parser does that. */
export function requestHeadText({ named, fields, hasBody, makeSocketKey }: Request): string {
  const { ":method": method, ":path": path = "/", host } = named;
  const authority = named[":authority"] ?? host ?? "";
  const isTwoFaced = host !== undefined && host.toLowerCase() !== authority.toLowerCase();
  const rest = ` ${path} HTTP/1.1\r\nhost: ${authority}\r\n${isTwoFaced ? `host: ${host}\r\n` : ""}${linesOf(fields)}`;
  if (named[":protocol"] === "websocket") {
    return `GET${rest}connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-key: ${makeSocketKey()}\r\n\r\n`;
  }
  if (hasBody) return `${method}${rest}${framingLine(named)}\r\n`;
  // Some servers require a length for methods that usually have a body.
  const isUsual = method === "POST" || method === "PUT" || method === "PATCH";
  return `${method}${rest}${isUsual ? "content-length: 0\r\n" : ""}\r\n`;
}
