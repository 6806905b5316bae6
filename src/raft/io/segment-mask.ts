// XOR-masks segment contents, so that written data can be told from preallocated zeros.

/** Must be a power of two and a multiple of the word size. */
const maskBytes = 4_096;
/** Alignment of frames. Writes are assumed never to tear within one word. */
export const wordBytes = 8;

/**
 * Derives the mask that is XORed over a segment, so that no written data looks like the zeros it
 * replaced. It depends on the segment's nonce, which a user who chooses the data does not know. No
 * mask byte is zero or one bit flip away from zero.
 */
export function deriveSegmentMask(nonce: number): Buffer {
  const mask = Buffer.alloc(maskBytes);
  let state = nonce >>> 0;
  let filled = 0;
  while (filled < maskBytes) {
    // Mulberry32: one step of a 32-bit counter, mixed.
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    const byte = (mixed ^ (mixed >>> 14)) & 0xff;
    if ((byte & (byte - 1)) === 0) continue;
    mask[filled] = byte;
    filled += 1;
  }
  return mask;
}

/** Masks or unmasks, in place, the bytes at `offset` in the segment. */
export function applyMask(bytes: Buffer, mask: Buffer, offset: number): void {
  const isAligned = bytes.byteOffset % 4 === 0 && offset % 4 === 0;
  const wholeBytes = isAligned ? bytes.byteLength - (bytes.byteLength % 4) : 0;
  if (wholeBytes > 0) {
    // Process four bytes at a time, since whole segments are unmasked at startup.
    const words = new Uint32Array(bytes.buffer, bytes.byteOffset, wholeBytes / 4);
    const maskWords = new Uint32Array(mask.buffer, mask.byteOffset, maskBytes / 4);
    // The length is a power of two, so a bitwise AND replaces the modulo.
    const lastWord = maskWords.length - 1;
    for (let at = 0, inMask = offset / 4; at < words.length; at += 1, inMask += 1) {
      words[at] = (words[at] ?? 0) ^ (maskWords[inMask & lastWord] ?? 0);
    }
  }
  for (let at = wholeBytes; at < bytes.byteLength; at += 1) {
    bytes[at] = (bytes[at] ?? 0) ^ (mask[(offset + at) % maskBytes] ?? 0);
  }
}
