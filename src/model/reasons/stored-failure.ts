// A task failure as the replicated state holds it, from cluster version 9 on.

import { z } from "zod";
import { truncateTexts, uncodedFailure } from "./failure.ts";
import { failureSchema, type TaskFailure } from "./schemas.ts";

const detailSchema = z.union([z.string(), z.number(), z.boolean(), z.array(z.number()).readonly()]);

/**
 * Accepts any code and detail, unlike `failureSchema`. Agents learn new ones without a new cluster
 * version, and a node that dropped those it does not know would store a different state.
 */
export const storedFailureSchema = z.object({
  reason: z.string(),
  message: z.string(),
  details: z.record(z.string(), detailSchema.optional()),
  output: z.string().optional(),
});

export type StoredFailure = Readonly<z.infer<typeof storedFailureSchema>>;

export function toStoredFailure(failure: TaskFailure, maxTextLength: number): StoredFailure {
  const { reason, message, details, output } = truncateTexts(failure, maxTextLength);
  const presentDetails = Object.entries(details).filter(([, value]) => value !== undefined);
  return {
    reason,
    message,
    details: Object.fromEntries(presentDetails),
    ...(output && { output }),
  };
}

/** Keeps what this release knows. A code of a later release becomes `unknown`. */
export function fromStoredFailure(stored: StoredFailure): TaskFailure {
  const parsed = failureSchema.safeParse(stored);
  return parsed.success ? parsed.data : uncodedFailure(stored.message);
}
