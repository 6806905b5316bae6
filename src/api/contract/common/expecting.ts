import { z } from "zod";
import type { ExpectedVersions } from "../../../model/state/index.ts";

/**
 * The `version` of a service as whoever asks has seen it. Where it has another when the log comes
 * to the change, and is not as asked for already, the change is refused as a `conflict`.
 */
export const seenVersion: z.ZodOptional<z.ZodInt> = z.int().nonnegative().optional();

/** The same by `NAMESPACE/NAME`. A service of the request that is not named must not be there. */
export const seenVersions: z.ZodOptional<z.ZodRecord<z.ZodString, z.ZodInt>> = z
  .record(z.string().regex(/^[^/]{1,127}\/[^/]{1,127}$/, "must be NAMESPACE/NAME"), z.int().min(0))
  .optional();

/** What a command says of it; nothing where the request names no version. */
export function expecting(versions: Readonly<Record<string, number | undefined>> | undefined): {
  readonly expected?: ExpectedVersions;
} {
  const entries = Object.entries(versions ?? {});
  if (versions === undefined || entries.some(([, version]) => version === undefined)) return {};
  return { expected: Object.fromEntries(entries.map(([key, version = 0]) => [key, [version]])) };
}
