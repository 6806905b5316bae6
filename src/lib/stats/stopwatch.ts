/** Times as small integers, which V8 holds and passes in place: a fraction is an object of its own. */

export const ticksPerMs = 64;
const mask = 2 ** 30 - 1;

/** A moment, to within 16 µs. */
export function tickAt(nowMs: number): number {
  return (nowMs * ticksPerMs) & mask;
}

/** Right for spans of up to four and a half hours. */
export function ticksBetween(first: number, last: number): number {
  return (last - first) & mask;
}
