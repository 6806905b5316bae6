import { z } from "zod";
import { namespaceName } from "./names.ts";
import type { Topic } from "./watch-views.ts";

const nothing = z.object({});

export const topics = [
  "cluster",
  "attention",
  "services",
  "tasks",
  "nodes",
  "intents",
  "events",
] as const satisfies readonly Topic[];

const topic = `(?:${topics.join("|")})`;

/** A reader of the watch that takes nothing for so long, once the buffers are full, is cut off. */
export const stalledReaderMs = 30_000;

/** The routes of the live views, as parts of the one table. */
export const watchRoutes = {
  /** What there is, then what changes or goes. */
  watch: {
    params: nothing,
    query: z.object({
      /** With commas between; absent: all. */
      topics: z
        .string()
        .max(200)
        .regex(new RegExp(`^${topic}(?:,${topic})*$`), {
          error: ({ input }) =>
            `"${input}" is no list of topics. Write some of these, with commas between: ${topics.join(", ")}`,
        })
        .optional(),
      /** Of what belongs to a namespace, only that of this one. */
      namespace: namespaceName.optional(),
      /** The `index` of the last document that was read with the same topics and namespace. */
      after: z.string().max(100).optional(),
    }),
    body: undefined,
    stream: true,
    stalledMs: stalledReaderMs,
  },
  /** What needs a person, the worst first. */
  listAttention: {
    params: nothing,
    query: z.object({ namespace: namespaceName.optional() }),
    body: undefined,
  },
} as const;
