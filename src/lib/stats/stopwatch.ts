/**
 * Represents times as small integers, which V8 stores unboxed. A fraction would be heap-allocated.
 */

export const ticksPerMs = 64;
const mask = 2 ** 30 - 1;

/** Converts a time to ticks of about 16 µs. */
export function tickAt(nowMs: number): number {
  return (nowMs * ticksPerMs) & mask;
}

/** Correct for spans of up to four and a half hours. */
export function ticksBetween(first: number, last: number): number {
  return (last - first) & mask;
}
