import { z } from "zod";

/** What a proxy logs about a request. It has no headers and no query, which may hold credentials. */
export const accessEntrySchema = z.object({
  /** The host and path of the route that matched. */
  route: z.string(),
  /** The client's address, as reported by trusted proxies if there are any. */
  client: z.string(),
  protocol: z.string(),
  scheme: z.string(),
  method: z.string(),
  host: z.string(),
  path: z.string(),
  /** 499 if the client disconnected before the response. */
  status: z.int(),
  /** Bytes after the response head, including chunk framing. */
  bytes: z.int(),
  durationMs: z.number(),
  /** The task that got the request last, if any did. */
  taskId: z.string().optional(),
  /** The route key that kept the request from the service, such as `allow`. */
  deniedBy: z.string().optional(),
  /** The client did not get a complete response. */
  isAborted: z.literal(true).optional(),
});

export type AccessEntry = z.infer<typeof accessEntrySchema>;
