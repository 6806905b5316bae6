// API contract for streaming the access logs of routes.

import { z } from "zod";
import { accessEntrySchema } from "../../../model/spec/network/access-entry.ts";
import type { RouteContracts } from "../route-contract.ts";
import { logQuerySchema } from "./logs.ts";

/** `node` received the request. `service` is the Kubernetes Service, if the route names one. */
const source = { node: z.string(), namespace: z.string(), service: z.string() };

const accessLogItemSchema = z.discriminatedUnion("kind", [
  z.object({
    kind: z.literal("request"),
    /** When the request ended. */
    time: z.string(),
    ...source,
    ...accessEntrySchema.shape,
  }),
  /** Entries left the proxy's buffer before they were read. */
  z.object({ kind: z.literal("dropped"), ...source, count: z.int() }),
  /** A node's entries are unavailable. Sent once per outage. */
  z.object({ kind: z.literal("missing"), node: z.string(), message: z.string() }),
]);

export type AccessLogItem = z.infer<typeof accessLogItemSchema>;

export const routes = {
  accessLogs: {
    method: "GET",
    path: "/v1/access-logs",
    summary: "Stream the access logs of the named services, of a namespace or of the cluster",
    /** `object` lists services, and `tail` counts the entries of all nodes together. */
    query: logQuerySchema.omit({ container: true, previous: true }),
    response: accessLogItemSchema,
    stream: true,
  },
} as const satisfies RouteContracts;
