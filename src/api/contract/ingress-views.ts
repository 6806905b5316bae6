import { z } from "zod";
import { certificateViewSchema } from "./certificate-views.ts";

const text = z.string();

/** One entry of `x-ingress`, as the node that is asked serves it. */
export const routeViewSchema = z.object({
  host: text,
  path: text,
  namespace: text,
  service: text,
  port: z.number(),
  urls: z.array(text),
  /** As a manifest has them, without secrets. */
  keys: z.record(text, z.json()),
  /** Those that get its requests. */
  replicas: z.array(z.object({ task: text, node: text })),
  /** It has none until a request comes. */
  isAsleep: z.boolean(),
  /** How one of the replicas is chosen, in words. */
  balancing: z.string(),
  /** Absent where no machine serves HTTPS. */
  certificate: certificateViewSchema.optional(),
});

export const urlViewSchema = z.object({
  url: text,
  /** A replica gets it, or it is redirected. */
  isServed: z.boolean(),
  /** Several where they share the requests; each with what it does to this one. */
  routes: z.array(routeViewSchema.extend({ outcome: text })),
  notes: z.array(text),
});

export type RouteView = z.infer<typeof routeViewSchema>;
export type UrlView = z.infer<typeof urlViewSchema>;
