// Query parameters shared by several routes.

import { z } from "zod";
import { namespaceName } from "./names.ts";

export const namespaceQuery = z.object({ namespace: namespaceName.optional() });

/** Whether to show environment values, commands and other fields that may hold secrets. */
export const valuesQuery = z.object({ values: z.enum(["true", "false"]).default("false") });

/** Whether to queue the change, rather than fail, if there is no quorum. */
export const queueQuery: z.ZodObject<{
  queue: z.ZodDefault<z.ZodEnum<{ true: "true"; false: "false" }>>;
}> = z.object({ queue: z.enum(["true", "false"]).default("true") });

/** Splits a comma-separated list into at most 100 items. */
export function splitCommaList(text: string): readonly string[] {
  return text
    .split(",")
    .map((each) => each.trim())
    .filter((each) => each !== "")
    .slice(0, 100);
}
