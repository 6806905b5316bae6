import { z } from "zod";
import type { ExpectedVersions } from "../../../model/state/index.ts";

/**
 * Optimistic concurrency: the service `version` that the client last read. If the version differs
 * when the change is applied, the change fails with `conflict`, unless the service already matches
 * the request.
 */
export const expectedVersionSchema: z.ZodOptional<z.ZodInt> = z.int().nonnegative().optional();

/** Expected versions by `NAMESPACE/NAME`. A requested service without an entry must not exist. */
export const expectedVersionsSchema: z.ZodOptional<z.ZodRecord<z.ZodString, z.ZodInt>> = z
  .record(z.string().regex(/^[^/]{1,127}\/[^/]{1,127}$/, "must be NAMESPACE/NAME"), z.int().min(0))
  .optional();

/** Returns the `expected` field of a command, or nothing if the request gives no version. */
export function versionPrecondition(
  versions: Readonly<Record<string, number | undefined>> | undefined,
): {
  readonly expected?: ExpectedVersions;
} {
  const entries = Object.entries(versions ?? {});
  if (versions === undefined || entries.some(([, version]) => version === undefined)) return {};
  return { expected: Object.fromEntries(entries.map(([key, version = 0]) => [key, [version]])) };
}
