import type { Readable } from "node:stream";

const smallBytes = 1_024;
/** So many of a stream go on at once: most bodies are over by then. */
const promptFrames = 8;

/**
 * Has the small DATA frames of one turn of the loop read as one piece: a write to the replica for
 * each would let a few kilobytes hold up everybody. It takes them where Node hands them to the stream,
 * which is the one place that sees them while nobody reads. From the first that `admit` turns
 * down, all is dropped.
 */
export function gatherSmallFrames(stream: Readable, admit: (bytes: number) => boolean): void {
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
    const isGathered = isSmall && count > promptFrames;
    hasGap ||= isGathered && !admit(data.length);
    // Its end too: a part of a body must not look like the whole.
    if (hasGap) return true;
    if (!isGathered) {
      flush();
      return push(data);
    }
    if (gathered.push(data) === 1) setImmediate(flush);
    return stream.readableLength < stream.readableHighWaterMark;
  };
}
