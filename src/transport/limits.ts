// Limits of the peer network.

import type { FrameFormat } from "../lib/frames.ts";
import { NetworkError } from "./errors.ts";

/** Size limit of one request or response. */
export const maxBodyBytes = 2 ** 20;
/** Size limit of one stream frame. */
export const maxFrameBytes = 4 * 2 ** 20;
/** Size limit of one published message. Gossip disconnects a peer that sends much more. */
export const maxMessageBytes = 16 * 2 ** 10;
/** How long a close waits for unsent data to flush before it resets the stream. */
export const closeTimeoutMs = 10_000;

/** The framing of peer streams. */
export const peerFrameFormat: FrameFormat = {
  lengthBytes: 4,
  limit: {
    maxBytes: maxFrameBytes,
    error: (length) =>
      new NetworkError(
        "too_large",
        `The peer announced a frame of ${length} bytes, but the limit is ${maxFrameBytes}. The stream is dropped. If this persists, check that all nodes run the same version.`,
      ),
  },
};

/** @throws NetworkError `too_large` */
export function checkSize(
  bytes: Uint8Array,
  { what, maxBytes }: { readonly what: string; readonly maxBytes: number },
): void {
  if (bytes.byteLength <= maxBytes) return;
  throw new NetworkError(
    "too_large",
    `A ${what} of ${bytes.byteLength} bytes exceeds the limit of ${maxBytes}. Send it in parts.`,
  );
}
