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
 * How HTTP/1 tells the end of what follows a head of HTTP/2. Only chunks can have trailers, so a
 * length counts only where none are to be expected.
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
  /** HTTP/2 has no need of one (RFC 8441 §5), but the replica has. */
  readonly makeSocketKey: () => string;
};

/** The head as HTTP/1 has it. What is wrong with it is left for the parser to find. */
export function requestHeadText({ named, fields, hasBody, makeSocketKey }: Request): string {
  const { ":method": method, ":path": path = "/", host } = named;
  const authority = named[":authority"] ?? host ?? "";
  const isTwoFaced = host !== undefined && host.toLowerCase() !== authority.toLowerCase();
  const rest = ` ${path} HTTP/1.1\r\nhost: ${authority}\r\n${isTwoFaced ? `host: ${host}\r\n` : ""}${linesOf(fields)}`;
  if (named[":protocol"] === "websocket") {
    return `GET${rest}connection: upgrade\r\nupgrade: websocket\r\nsec-websocket-key: ${makeSocketKey()}\r\n\r\n`;
  }
  if (hasBody) return `${method}${rest}${framingLine(named)}\r\n`;
  // Some servers insist on a length where a body is usual.
  const isUsual = method === "POST" || method === "PUT" || method === "PATCH";
  return `${method}${rest}${isUsual ? "content-length: 0\r\n" : ""}\r\n`;
}
