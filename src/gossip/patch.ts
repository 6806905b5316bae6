// Binary patches made of copy and insert instructions, as in Git's pack deltas.

/** Bytes to insert, or a range of the base to copy. */
type Instruction = Uint8Array | readonly [offset: number, length: number];
export type Patch = readonly Instruction[];

/** The shortest match. A copy instruction takes up to 11 bytes on the wire. */
const blockBytes = 16;

/**
 * Returns a patch that turns `base` into `target`, in linear time. It looks up each position of the
 * target in an index of the base's blocks, and extends a match in both directions.
 */
export function createPatch(base: Uint8Array, target: Uint8Array): Patch {
  const blocks = new Map<number, number>();
  for (let at = 0; at + blockBytes <= base.length; at += blockBytes) {
    blocks.getOrInsert(hashBlock(base, at), at);
  }
  const patch: Instruction[] = [];
  let covered = 0;
  for (let at = 0; at + blockBytes <= target.length; at = Math.max(at + 1, covered)) {
    const match = blocks.get(hashBlock(target, at));
    if (match === undefined) continue;
    const shift = match - at;
    let [start, end] = [at, at];
    while (end < target.length && target[end] === base[end + shift]) end += 1;
    const isCollision = end - at < blockBytes;
    if (isCollision) continue;
    while (start > covered && target[start - 1] === base[start - 1 + shift]) start -= 1;
    if (start > covered) patch.push(target.subarray(covered, start));
    patch.push([start + shift, end - start]);
    covered = end;
  }
  if (covered < target.length) patch.push(target.subarray(covered));
  return patch;
}

/** Returns undefined if the patch reads past the base, or if the result would exceed `maxBytes`. */
export function applyPatch(
  base: Uint8Array,
  patch: Patch,
  maxBytes: number,
): Uint8Array | undefined {
  const parts: Uint8Array[] = [];
  for (const instruction of patch) {
    if (instruction instanceof Uint8Array) {
      parts.push(instruction);
      continue;
    }
    const [offset, length] = instruction;
    if (offset + length > base.length) return undefined;
    parts.push(base.subarray(offset, offset + length));
  }
  const bytes = parts.reduce((sum, { length }) => sum + length, 0);
  return bytes > maxBytes ? undefined : Buffer.concat(parts);
}

/** 32-bit FNV-1a. */
function hashBlock(bytes: Uint8Array, offset: number): number {
  let hash = 0x811c9dc5;
  for (let at = offset; at < offset + blockBytes; at += 1) {
    hash = Math.imul(hash ^ (bytes[at] ?? 0), 0x01000193);
  }
  return hash;
}
