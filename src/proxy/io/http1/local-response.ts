import { http } from "../../../lib/io/http.ts";
import type { Restriction } from "../../../model/spec/network/restrictions.ts";

/** A response that the proxy generates itself, such as an error or a redirect. */
export type LocalResponse = {
  readonly status: number;
  /** Appended to the status and reason phrase in a plain text body. */
  readonly message?: string | undefined;
  /** Replaces the plain text body. */
  readonly page?: { readonly type: string; readonly text: string | Buffer } | undefined;
  /** Extra header lines, each with its CRLF. */
  readonly fields?: string | undefined;
  readonly deniedBy?: Restriction;
};

type RequestFlags = {
  readonly keepsAlive: boolean;
  readonly isHttp10: boolean;
  readonly isHead: boolean;
};

/** Formats a plain text response that closes the connection. */
export function formatClosingResponse(status: number, message?: string, fields?: string): string {
  return formatLocalResponse(
    { status, message, fields },
    { keepsAlive: false, isHttp10: false, isHead: false },
  );
}

/** Formats head and body as a Latin-1 string of their bytes. */
export function formatLocalResponse(response: LocalResponse, request: RequestFlags): string {
  const { status, message, page, fields = "" } = response;
  const title = http.STATUS_CODES[status] ?? "Error";
  if (status === 204) return `HTTP/1.1 204 ${title}\r\n${fields}${formatEndOfHead(request)}`;
  const text = page?.text ?? `${status} ${title}\n${message === undefined ? "" : `${message}\n`}`;
  const body = Buffer.from(text).toString("latin1");
  const retry = status === 503 && !fields.includes("Retry-After:") ? "Retry-After: 1\r\n" : "";
  return (
    `HTTP/1.1 ${status} ${title}\r\nContent-Type: ${page?.type ?? "text/plain; charset=utf-8"}\r\n` +
    `Content-Length: ${body.length}\r\n${retry}${fields}${formatEndOfHead(request)}${request.isHead ? "" : body}`
  );
}

/** Formats the Connection header, if one is needed, and the blank line. */
export function formatEndOfHead({ keepsAlive, isHttp10 }: RequestFlags): string {
  if (!keepsAlive) return "Connection: close\r\n\r\n";
  return isHttp10 ? "Connection: keep-alive\r\n\r\n" : "\r\n";
}
