import type { Http2Stream } from "node:http2";
import { addAbortSignal } from "node:stream";
import { http2 } from "./sessions.ts";

/**
 * Resets HTTP/2 streams safely. Use these helpers for every reset, for two reasons. `close` ends
 * the body first, so a truncated message would look complete. And Node.js aborts the process if a
 * stream that awaits trailers is destroyed during a session read, when most events fire, so resets
 * are deferred by one turn.
 */

const truncatedError = new Error("The HTTP/2 message was truncated.");
const abortedSignal = AbortSignal.abort();

/** Resets with `INTERNAL_ERROR`. */
export function abortStream(stream: Http2Stream): void {
  setImmediate(() => stream.destroy(truncatedError));
}

/** Resets with `CANCEL`. */
export function cancelStream(stream: Http2Stream): void {
  setImmediate(() => addAbortSignal(abortedSignal, stream));
}

/** Resets an unprocessed stream with `REFUSED_STREAM`, so that the client may retry. */
export function refuseStream(stream: Http2Stream): void {
  setImmediate(() => stream.close(http2().constants.NGHTTP2_REFUSED_STREAM));
}

/** Resets with `NO_ERROR` after a complete response, to stop the request body (RFC 9113 §8.1). */
export function closeStream(stream: Http2Stream): void {
  setImmediate(() => stream.close());
}
