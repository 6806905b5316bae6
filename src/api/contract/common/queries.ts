import { z } from "zod";
import { namespaceName } from "./names.ts";

export const namespaceQuery = z.object({ namespace: namespaceName.optional() });

/** Whether values of variables, commands and the like are shown, which may be secret. */
export const valuesQuery = z.object({ values: z.enum(["true", "false"]).default("false") });

/** Whether a change is kept where there is no quorum; else it fails then. */
export const queueQuery: z.ZodObject<{
  queue: z.ZodDefault<z.ZodEnum<{ true: "true"; false: "false" }>>;
}> = z.object({ queue: z.enum(["true", "false"]).default("true") });

/** Several names with commas between. */
export function listOf(text: string): readonly string[] {
  return text
    .split(",")
    .map((each) => each.trim())
    .filter((each) => each !== "")
    .slice(0, 100);
}
