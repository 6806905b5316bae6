import { isKeptAlive, type RequestHead, sliceForwardedFields } from "../../http/http-head.ts";
import { formatForwardingHeaders } from "../../middleware/forwarded.ts";
import { singleWriteMaxBytes } from "../limits.ts";
import type { ForwardedRequest } from "./http-exchange.ts";
import type { ClientOrigin } from "./origin.ts";

/**
 * Builds the request to send upstream. A short body that has fully arrived goes with the head, and
 * any other is streamed. `lines` holds the request line and the header fields.
 */
export function forwardRequest(
  head: RequestHead,
  bytes: Buffer,
  origin: ClientOrigin,
  lines = formatPlainHead(head, origin),
): ForwardedRequest {
  const hasBody = head.isChunked || head.contentLength > 0;
  const bodyEnd = head.end + Math.max(0, head.contentLength);
  const isShort = !head.isChunked && head.contentLength <= singleWriteMaxBytes;
  const isComplete = isShort && bodyEnd <= bytes.length;
  const asksUpgrade = !head.isChunked && isUpgrade(head);
  const body = isComplete && hasBody ? bytes.toString("latin1", head.end, bodyEnd) : "";
  return {
    text: lines + formatLastLines(head, asksUpgrade) + body,
    origin,
    isComplete,
    isIdempotent: head.method !== "other" && !asksUpgrade,
    isHead: head.method === "head",
    isHttp10: head.isHttp10,
    asksUpgrade,
    keepsAlive: isKeptAlive(head),
  };
}

/** Formats the request line and fields of a request without middleware. */
function formatPlainHead(head: RequestHead, origin: ClientOrigin): string {
  return head.startLine + sliceForwardedFields(head) + formatForwardingHeaders(origin, head.host);
}

function formatLastLines(head: RequestHead, asksUpgrade: boolean): string {
  if (asksUpgrade) return `Connection: Upgrade\r\nUpgrade: ${head.upgrade}\r\n\r\n`;
  return head.isHttp10 ? "Connection: close\r\n\r\n" : "\r\n";
}

/** Excludes h2c upgrades, which would let a client bypass the proxy's checks (h2c smuggling). */
function isUpgrade({ upgrade, isHttp10 }: RequestHead): boolean {
  if (upgrade === undefined || upgrade === "" || isHttp10) return false;
  return !/h2c/i.test(upgrade);
}
