// The peer protocol that reads the log of one task.

import { z } from "zod";
import { searchMarksSchema } from "../../api/contract/observability/logs.ts";
import { taskId } from "../../lib/index.ts";
import { streamProtocol } from "../../transport/index.ts";
import { lineSearchSchema } from "./log-search.ts";

const requestSchema = z.object({
  taskId: z.string().max(64).transform(taskId),
  follow: z.boolean(),
  tail: z.number().int().nonnegative().optional(),
  sinceMs: z.number().optional(),
  container: z.string().max(63).optional(),
  ...lineSearchSchema.shape,
  previous: z.boolean().optional(),
  untilMs: z.number().optional(),
  removedSinceMs: z.number().optional(),
  /** Ignored. A node of 0.6 rejects a request without it. */
  acceptsFailure: z.boolean().optional(),
  /** Ignored. Without it, a node of 0.6 sends a frame for each line. */
  acceptsBatches: z.boolean().optional(),
});

const lineSchema = z.object({
  stream: z.enum(["stdout", "stderr"]),
  timeMs: z.number(),
  text: z.string(),
  ...searchMarksSchema.shape,
});

/** A failure ends the stream. It is a frame, since a reset would discard the lines in transit. */
const frameSchema = z.union([z.array(lineSchema).readonly(), z.object({ failure: z.string() })]);

export const logsProtocol = streamProtocol({
  id: "/skein/logs/1",
  isBulk: true,
  request: requestSchema,
  response: frameSchema,
});
/** The ids under which a node of 0.6 sends the same request for a search. */
export const searchProtocolIdsOf06 = ["/skein/log-search/1", "/skein/log-search/2"];

export type LogRequest = z.infer<typeof requestSchema>;
export type LogFrame = z.infer<typeof frameSchema>;
