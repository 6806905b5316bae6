import type { ExpiryClock } from "../src/lib/expiry-clock.ts";
import type { Clock } from "../src/lib/index.ts";

/** An expiry clock without doubts, for a test that lets time pass by setting its wall clock. */
export function trustClock(clock: Pick<Clock, "now">): ExpiryClock {
  return { now: () => clock.now(), findDoubt: () => undefined, isSuspect: () => false };
}
