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
 * The first seed of a property test or simulation. With `--long` the runner draws it at random.
 * Other tiers have a fixed one, because a bug that a random seed finds usually predates the change
 * under test, and would look like noise. `SIM_FROM` repeats a seed.
 */
export function freshSeed(): number {
  const requested = Number(process.env["SIM_FROM"]);
  return requested > 0 ? requested : 1_000;
}
