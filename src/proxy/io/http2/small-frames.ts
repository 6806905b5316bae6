// Coalesces small HTTP/2 DATA frames, which would otherwise each cost an upstream write.

import type { Readable } from "node:stream";

const smallBytes = 1_024;
/** A stream's first small frames are forwarded immediately. Most bodies have no more. */
const immediateFrames = 8;

/**
 * Merges the small frames of each event loop turn, so that a few kilobytes cannot stall other
 * clients. It wraps `push`, the only hook that sees frames while the stream is paused. Once `admit`
 * rejects a frame, all further data is dropped.
 */
export function coalesceSmallFrames(stream: Readable, admit: (bytes: number) => boolean): void {
  const push = stream.push.bind(stream);
  const gathered: Buffer[] = [];
  let count = 0;
  let hasGap = false;
  const flush = () => {
    if (gathered.length > 0) push(Buffer.concat(gathered.splice(0)));
  };
  stream.push = (data: Buffer | null) => {
    const isSmall = data !== null && data.length < smallBytes;
    if (isSmall) count += 1;
    const isGathered = isSmall && count > immediateFrames;
    hasGap ||= isGathered && !admit(data.length);
    // Drop the end too, so that a partial body does not look complete.
    if (hasGap) return true;
    if (!isGathered) {
      flush();
      return push(data);
    }
    if (gathered.push(data) === 1) setImmediate(flush);
    return stream.readableLength < stream.readableHighWaterMark;
  };
}
