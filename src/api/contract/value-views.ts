import { z } from "zod";
import { valueKinds } from "../../model/spec/storage/value-spec.ts";
import { appliedSchema } from "./change-views.ts";

/** A config, a secret or a login, without its bytes. */
export const valueViewSchema = z.object({
  kind: z.enum(valueKinds),
  name: z.string(),
  labels: z.record(z.string(), z.string()),
  /** The current one; 0 while all are staged. */
  version: z.number(),
  goesWithUsers: z.boolean(),
  /** `shop/web` */
  usedBy: z.array(z.string()),
  versions: z.array(
    z.object({
      version: z.number(),
      createdAt: z.string(),
      /** `kept`: for a task or a rollback. `staged`: by an `up` that was not accepted so far. */
      state: z.enum(["current", "staged", "kept", "erased"]),
      isTemplate: z.boolean(),
      usedBy: z.array(z.string()),
      /** Of a config. */
      piece: z.object({ digest: z.string(), size: z.number() }).optional(),
    }),
  ),
});

export const storedValueSchema = appliedSchema.extend({
  version: z.number(),
  /** Whether that version was made now. */
  isNew: z.boolean(),
  /** As it was before; absent where there was none. */
  before: valueViewSchema.optional(),
});

export const loginCheckSchema = z.object({
  verdict: z.enum(["accepted", "refused", "unknown"]),
  reason: z.string(),
});

export const envelopeSchema = z.object({ key: z.string(), box: z.string() });

export type ValueView = z.infer<typeof valueViewSchema>;
