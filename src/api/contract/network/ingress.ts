import { z } from "zod";
import { namespaceQuery } from "../common/queries.ts";
import type { RouteContracts } from "../route-contract.ts";
import { certificateViewSchema } from "./certificates.ts";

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

export const routes = {
  listRoutes: {
    method: "GET",
    path: "/v1/routes",
    summary: "List ingress routes",
    query: namespaceQuery,
    response: z.array(routeViewSchema),
  },
  whyUrl: {
    method: "GET",
    path: "/v1/why-url",
    summary: "Explain how a URL is routed",
    query: z.object({ url: z.url({ protocol: /^https?$/ }) }),
    response: urlViewSchema,
  },
} as const satisfies RouteContracts;
