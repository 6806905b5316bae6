import { isKeptAlive, keptFields, type RequestHead } from "../../http/http-head.ts";
import { forwardingLines } from "../../rules/forwarded.ts";
import { singleWriteMaxBytes } from "../limits.ts";
import type { ForwardedRequest } from "./http-exchange.ts";
import type { Origin } from "./origin.ts";

/**
 * A request as the replica gets it. A short body that is already here goes with the head;
 * any other follows piece by piece. `lines`: its start line and fields.
 */
export function forwardRequest(
  head: RequestHead,
  bytes: Buffer,
  origin: Origin,
  lines = plainHead(head, origin),
): ForwardedRequest {
  const hasBody = head.isChunked || head.contentLength > 0;
  const bodyEnd = head.end + Math.max(0, head.contentLength);
  const isShort = !head.isChunked && head.contentLength <= singleWriteMaxBytes;
  const isWhole = isShort && bodyEnd <= bytes.length;
  const asksUpgrade = !head.isChunked && isUpgrade(head);
  const body = isWhole && hasBody ? bytes.toString("latin1", head.end, bodyEnd) : "";
  return {
    text: lines + lastLines(head, asksUpgrade) + body,
    origin,
    isWhole,
    isIdempotent: head.method !== "other" && !asksUpgrade,
    isHead: head.method === "head",
    isHttp10: head.isHttp10,
    asksUpgrade,
    keepsAlive: isKeptAlive(head),
  };
}

/** Start line and fields of a request that no rule changes. */
function plainHead(head: RequestHead, origin: Origin): string {
  return head.startLine + keptFields(head) + forwardingLines(origin, head.host);
}

function lastLines(head: RequestHead, asksUpgrade: boolean): string {
  if (asksUpgrade) return `Connection: Upgrade\r\nUpgrade: ${head.upgrade}\r\n\r\n`;
  return head.isHttp10 ? "Connection: close\r\n\r\n" : "\r\n";
}

/** h2c is left out: it would let a client speak to the replica past all these checks. */
function isUpgrade({ upgrade, isHttp10 }: RequestHead): boolean {
  if (upgrade === undefined || upgrade === "" || isHttp10) return false;
  return !/h2c/i.test(upgrade);
}
