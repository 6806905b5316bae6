import { randomInt } from "node:crypto";
import { deferTo } from "../scripts/test-plan.ts";

/** Set by the runner. A file that is run directly behaves as in the full suite. */
const tier = process.env["SKEIN_TIER"] ?? "full";

export const isLong: boolean = tier === "long";
const isFull = isLong || tier === "full";

/** Skip reasons for a case of a higher tier; undefined when it runs. */
export const notFull: string | undefined = isFull ? undefined : deferTo("full");
export const notLong: string | undefined = isLong ? undefined : deferTo("long");

/** A number of seeds or rounds. `gate` applies to `npm test` and `.ci/run`. */
export function perTier(counts: { gate: number; full: number; long?: number }): number {
  if (!isFull) return counts.gate;
  return isLong ? (counts.long ?? counts.full) : counts.full;
}

/** The seeds from 1 to the tier's count. */
export function seedsPerTier(counts: Parameters<typeof perTier>[0]): readonly number[] {
  return Array.from({ length: perTier(counts) }, (_, index) => index + 1);
}

/**
 * A random seed in the full suite, and a fixed one in the gate, because a bug that a random seed
 * finds usually predates the change under test. `SIM_FROM` repeats a seed.
 */
export function freshSeed(): number {
  const requested = Number(process.env["SIM_FROM"]);
  if (requested > 0) return requested;
  return isFull ? randomInt(1, 2 ** 31) : 1_000;
}
