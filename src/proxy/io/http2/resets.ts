import type { Http2Stream } from "node:http2";
import { addAbortSignal } from "node:stream";
import { http2 } from "./sessions.ts";

/**
 * Streams are reset here and nowhere else, for two reasons. `close` ends the body first, and half a
 * message must not look like a whole one. And Node aborts the process when a stream that waits for
 * trailers is destroyed while its session reads, which is when most events are told: so, a turn later.
 */

const brokenOff = new Error("The message broke off.");
const unwanted = AbortSignal.abort();

/** `INTERNAL_ERROR` */
export function breakOff(stream: Http2Stream): void {
  setImmediate(() => stream.destroy(brokenOff));
}

/** `CANCEL` */
export function cancel(stream: Http2Stream): void {
  setImmediate(() => addAbortSignal(unwanted, stream));
}

/** `REFUSED_STREAM`, of one that nothing was done with: its client may ask again. */
export function refuse(stream: Http2Stream): void {
  setImmediate(() => stream.close(http2().constants.NGHTTP2_REFUSED_STREAM));
}

/** `NO_ERROR`, after a whole answer: the rest of the request is not needed (RFC 9113 §8.1). */
export function dismiss(stream: Http2Stream): void {
  setImmediate(() => stream.close());
}
