const ticksPerMs = 64;
/** A small integer, which an object holds in place: a fraction would be an object of its own. */
const mask = 2 ** 30 - 1;

/** A moment, to within 16 µs. */
export function tickAt(nowMs: number): number {
  return (nowMs * ticksPerMs) & mask;
}

/** Right for spans of up to four and a half hours. */
export function msSince(tick: number, nowMs: number): number {
  return ((tickAt(nowMs) - tick) & mask) / ticksPerMs;
}
