import { frameHeaderBytes } from "./segment-frame.ts";
import { wordBytes } from "./segment-mask.ts";

/**
 * Whether the invalid frame at `offset` may be a write torn by a crash. If not, it is an
 * acknowledged frame that was corrupted.
 *
 * Frames are masked, padding included, and written over zeros. A complete frame therefore has a
 * non-zero last byte and no zero word (except with probability 2^-64 each). A torn frame lacks a
 * word or its last byte, whichever pages and sectors reached the disk. No single bit flip zeroes a
 * word or that byte.
 *
 * @param raw The segment as stored, still masked.
 * @param frameBytes The length from the header, if the header's checksum is valid.
 */
export function mayBeTorn(raw: Buffer, offset: number, frameBytes: number | undefined): boolean {
  const remainingBytes = raw.byteLength - offset;
  // No write extends past the end of the segment.
  if (frameBytes !== undefined && frameBytes > remainingBytes) return false;
  if (remainingBytes < frameHeaderBytes + wordBytes) return true;
  // Without a valid header the length is unknown, but every frame has one word after the header.
  const frame = raw.subarray(offset, offset + (frameBytes ?? frameHeaderBytes + wordBytes));
  for (let at = 0; at < frame.byteLength; at += wordBytes) {
    if (isZero(frame.subarray(at, at + wordBytes))) return true;
  }
  return frameBytes !== undefined && frame.at(-1) === 0;
}

function isZero(bytes: Buffer): boolean {
  return bytes.every((byte) => byte === 0);
}
