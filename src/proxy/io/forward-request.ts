import { isKeptAlive, keptFields, type RequestHead } from "../http-head.ts";
import type { ForwardedRequest } from "./http-exchange.ts";
import { singleWriteMaxBytes } from "./limits.ts";
import type { Origin } from "./origin.ts";

/**
 * A request as the replica gets it. A short body that is already here goes with the head;
 * any other follows piece by piece.
 */
export function forwardRequest(head: RequestHead, bytes: Buffer, origin: Origin): ForwardedRequest {
  const hasBody = head.isChunked || head.contentLength > 0;
  const bodyEnd = head.end + Math.max(0, head.contentLength);
  const isShort = !head.isChunked && head.contentLength <= singleWriteMaxBytes;
  const isWhole = isShort && bodyEnd <= bytes.length;
  const asksUpgrade = !hasBody && isUpgrade(head);
  const body = isWhole && hasBody ? bytes.toString("latin1", head.end, bodyEnd) : "";
  return {
    text: forwardedHead(head, bytes, origin, asksUpgrade) + body,
    origin,
    isWhole,
    isIdempotent: head.method !== "other" && !asksUpgrade,
    isHead: head.method === "head",
    isHttp10: head.isHttp10,
    asksUpgrade,
    keepsAlive: isKeptAlive(head),
  };
}

function forwardedHead(
  head: RequestHead,
  bytes: Buffer,
  origin: Origin,
  asksUpgrade: boolean,
): string {
  let text =
    `${head.startLine}${keptFields(bytes, head)}X-Forwarded-For: ${origin.address}\r\n` +
    `X-Forwarded-Proto: ${origin.isTls ? "https" : "http"}\r\nX-Forwarded-Host: ${head.host}\r\n`;
  if (asksUpgrade) text += `Connection: Upgrade\r\nUpgrade: ${head.upgrade}\r\n`;
  else if (head.isHttp10) text += "Connection: close\r\n";
  return `${text}\r\n`;
}

/** h2c is left out: it would let a client speak to the replica past all these checks. */
function isUpgrade({ upgrade, method, isHttp10 }: RequestHead): boolean {
  if (upgrade === undefined || upgrade === "" || isHttp10 || method !== "get") return false;
  return !/h2c/i.test(upgrade);
}
