// API contract for listing ingress routes and explaining how a URL is routed.

import { z } from "zod";
import { namespaceQuery } from "../common/queries.ts";
import type { RouteContracts } from "../route-contract.ts";
import { certificateViewSchema } from "./certificates.ts";

const text = z.string();

/** One `x-ingress` entry, as the responding node serves it. */
export const routeViewSchema = z.object({
  host: text,
  path: text,
  namespace: text,
  service: text,
  port: z.number(),
  urls: z.array(text),
  /** The route's options in manifest form, without secrets. */
  keys: z.record(text, z.json()),
  /** The replicas that receive its requests. */
  replicas: z.array(z.object({ task: text, node: text })),
  /** The service has scaled to zero until the next request. */
  isAsleep: z.boolean(),
  /** Describes the load balancing policy. */
  balancing: z.string(),
  /** Absent if no node serves HTTPS. */
  certificate: certificateViewSchema.optional(),
});

export const urlViewSchema = z.object({
  url: text,
  /** Whether the request reaches a replica or is redirected. */
  isServed: z.boolean(),
  /** The matching routes, each with its effect on the request. Several if traffic is split. */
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
