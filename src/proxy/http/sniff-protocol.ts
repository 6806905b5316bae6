// Detects from a connection's first bytes whether the client speaks HTTP.

/** `unclear` is an unterminated line that may still become a request line. */
export type SniffedProtocol = "http" | "other" | "unclear";

/** Methods that identify HTTP before the line ends. Others are recognized by the version. */
const commonStarts: readonly string[] = [
  ...["GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH", "TRACE"],
  ...["PROPFIND", "PROPPATCH", "MKCOL", "COPY", "MOVE", "LOCK", "UNLOCK", "REPORT", "SEARCH"],
  "QUERY",
].map((method) => `${method} `);

/** Any method, followed by the start of a request target. */
const requestStart = /^[^\s]+[ \t]+(?:[/*]|https?:)/i;
/**
 * Servers differ in what they accept before the version, but all require it. HTTP/2 with prior
 * knowledge, as in gRPC, is detected by `isHttp2Preface` instead.
 */
const version = /HTTP\/[01]/;
const versionLength = 6;

/** Control characters, which only binary protocols have in their first line. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: matching them is the purpose.
const binary = /[\x00-\x08\x0b\x0c\x0e-\x1f]/;

/**
 * Classifies the first bytes. Anything that a server might parse as a request counts as HTTP, or
 * the client could bypass the proxy's checks and forwarding headers.
 */
export function sniffProtocol(first: Buffer): SniffedProtocol {
  // Servers skip empty lines before a request (RFC 9112 §2.2).
  const text = first.toString("latin1").replace(/^[\r\n]+/, "");
  if (text === "") return first.length > 0 ? "http" : "other";
  if (commonStarts.some((start) => text.startsWith(start) || start.startsWith(text))) return "http";
  const lineEnd = text.indexOf("\n");
  const line = lineEnd < 0 ? text : text.slice(0, lineEnd);
  if (version.test(line)) return "http";
  if (lineEnd >= 0 || binary.test(line)) return "other";
  return requestStart.test(line) && !"PRI * HTTP/2.0".startsWith(line) ? "http" : "unclear";
}

/** A longer line that begins like a request is left to the HTTP parser. */
const maxAwaitedBytes = 2_048;

/**
 * Like {@link sniffProtocol}, for a port with no middleware to bypass. A method alone is not enough
 * there: Redis, RTSP and SIP also begin with `GET` or `OPTIONS`. `incomplete` asks for more input.
 */
export function sniffFirstLine(first: Buffer): SniffedProtocol | "incomplete" {
  const protocol = sniffProtocol(first);
  if (protocol !== "http") return protocol;
  const [, line = "", end] = /^[\r\n]*([^\n]*)(\n)?/.exec(first.toString("latin1")) ?? [];
  if (/HTTP\/\d/i.test(line)) return "http";
  if (end !== undefined) return "other";
  // No request target follows the method, and the client may be waiting for a response.
  if (binary.test(line) || /^\S+ [^\s/*h]/i.test(line)) return "unclear";
  return first.length > maxAwaitedBytes ? "http" : "incomplete";
}

/** Watches a first line for an HTTP version while it is being relayed, across read boundaries. */
export class FirstLineWatcher {
  #tail = "";
  #isOver = false;

  /** Whether the line has ended. */
  get isOver(): boolean {
    return this.#isOver;
  }

  /** Whether `chunk` turns the line into a request line. */
  becomesRequest(chunk: Buffer): boolean {
    const lineEnd = chunk.indexOf("\n");
    this.#isOver = lineEnd >= 0;
    const text = this.#tail + chunk.toString("latin1", 0, lineEnd < 0 ? chunk.length : lineEnd);
    this.#tail = text.slice(1 - versionLength);
    return version.test(text);
  }
}

/** Detects `PRI`, the start of HTTP/2 with prior knowledge (RFC 9113 §3.4). */
export function isHttp2Preface(first: Buffer): boolean {
  if (first[2] !== 0x49) return false;
  return "PRI * HTTP/2.0".startsWith(first.toString("latin1", 0, 14));
}
