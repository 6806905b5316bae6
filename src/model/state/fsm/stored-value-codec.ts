import { z } from "zod";
import { storedValueKinds } from "../../spec/storage/stored-value-spec.ts";

const value = z.object({ kind: z.enum(storedValueKinds), name: z.string().min(1).max(400) });
export const versionReferenceSchema = value.extend({ version: z.int().positive() });
const optionalTrue = z.literal(true).optional();

/**
 * The Raft log schemas of the commands for configs, secrets and registry credentials. A `piece`
 * body is a blob.
 */
export const valueCommandSchemas = [
  z.object({
    kind: z.literal("put_value"),
    value,
    version: z.int().positive(),
    body: z
      .discriminatedUnion("kind", [
        z.object({ kind: z.literal("piece"), digest: z.string().max(80), size: z.int().min(0) }),
        z.object({ kind: z.literal("sealed"), key: z.string().max(256), box: z.string() }),
      ])
      .optional(),
    fingerprints: z
      .array(
        z.object({
          version: z.int().positive(),
          key: z.string().max(256),
          box: z.string().max(256),
          isExposed: optionalTrue,
        }),
      )
      .max(2)
      .optional(),
    isTemplate: optionalTrue,
    labels: z.record(z.string(), z.string()).optional(),
    isStaged: optionalTrue,
    goesWithUsers: optionalTrue,
    nowMs: z.number(),
  }),
  z.object({ kind: z.literal("remove_value"), value }),
] as const;
