import { http } from "../../../lib/io/http.ts";

/** What the proxy says in the place of a replica. */
export type OwnAnswer = {
  readonly status: number;
  /** Follows status and title in a body of plain text. */
  readonly message?: string | undefined;
  /** In the place of that body. */
  readonly page?: { readonly type: string; readonly text: string } | undefined;
  /** Further lines of the head, each with its CRLF. */
  readonly fields?: string | undefined;
};

type Asked = { readonly keepsAlive: boolean; readonly isHttp10: boolean; readonly isHead: boolean };

/** An answer in plain text with which the connection ends. */
export function answerText(status: number, message?: string, fields?: string): string {
  return ownAnswerText(
    { status, message, fields },
    { keepsAlive: false, isHttp10: false, isHead: false },
  );
}

/** Head and body, a character for each octet. */
export function ownAnswerText(answer: OwnAnswer, asked: Asked): string {
  const { status, message, page, fields = "" } = answer;
  const title = http.STATUS_CODES[status] ?? "Error";
  const text = page?.text ?? `${status} ${title}\n${message === undefined ? "" : `${message}\n`}`;
  const body = Buffer.from(text).toString("latin1");
  const retry = status === 503 && !fields.includes("Retry-After:") ? "Retry-After: 1\r\n" : "";
  return (
    `HTTP/1.1 ${status} ${title}\r\nContent-Type: ${page?.type ?? "text/plain; charset=utf-8"}\r\n` +
    `Content-Length: ${body.length}\r\n${retry}${fields}${endOfHead(asked)}${asked.isHead ? "" : body}`
  );
}

/** What becomes of the connection, where that needs saying, and the blank line. */
export function endOfHead({ keepsAlive, isHttp10 }: Asked): string {
  if (!keepsAlive) return "Connection: close\r\n\r\n";
  return isHttp10 ? "Connection: keep-alive\r\n\r\n" : "\r\n";
}
