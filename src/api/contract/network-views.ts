import { z } from "zod";

/** What a service is called, who may call it, and whether a call gets through. */

const texts = z.array(z.string());

export const networkViewSchema = z.object({
  address: z.string(),
  /** That lead to its address, for a caller of its namespace. */
  names: texts,
  networks: z.array(z.object({ name: z.string(), aliases: texts })),
  /** None of its networks leads out of the cluster. */
  isInternal: z.boolean(),
  /** Its `x-network.allow`; null where it has none. */
  allow: texts.nullable(),
  /** The other services that may call it, and those that it may call. */
  callers: texts,
  callees: texts,
  /** Its `links`, and the `x-external` of its file: names, and what each stands for. */
  otherNames: z.record(z.string(), z.string()),
  /** With a task or without. */
  places: z.array(z.object({ name: z.string(), address: z.string() })),
});

const verdictSchema = z.object({
  /** Whose call it is about; null where no task of the service runs. */
  task: z.string().nullable(),
  node: z.string().nullable(),
  /** What stands in the way, such as `not_allowed`; null where nothing does. */
  cause: z.string().nullable(),
  message: z.string(),
  remedy: z.string(),
  isTried: z.boolean(),
  /** What the try came to, or why there was none. */
  trial: z.string(),
});

export const reachViewSchema = z.object({
  from: z.string(),
  to: z.string(),
  /** Whether none of the verdicts has a cause. */
  reaches: z.boolean(),
  verdicts: z.array(verdictSchema),
});

export type NetworkView = z.infer<typeof networkViewSchema>;
export type ReachView = z.infer<typeof reachViewSchema>;
