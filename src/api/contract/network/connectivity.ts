import { z } from "zod";
import { namespaceName, serviceParams } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

/** API contract for a service's DNS names, its network policy, and connectivity tests. */

const texts = z.array(z.string());

export const networkViewSchema = z.object({
  address: z.string(),
  /** The DNS names that resolve to its address within its namespace. */
  names: texts,
  networks: z.array(z.object({ name: z.string(), aliases: texts })),
  /** None of its networks allows traffic out of the cluster. */
  isInternal: z.boolean(),
  /** Its `x-network.allow`, or null if unset. */
  allow: texts.nullable(),
  /** The services that may connect to it (`callers`), and that it may connect to (`callees`). */
  callers: texts,
  callees: texts,
  /** The names defined by its `links` and its manifest's `x-external`, with their targets. */
  otherNames: z.record(z.string(), z.string()),
  /** Its slots, whether or not they have a task. */
  places: z.array(z.object({ name: z.string(), address: z.string() })),
});

const verdictSchema = z.object({
  /** The source task. Null if the service has no running task. */
  task: z.string().nullable(),
  node: z.string().nullable(),
  /** The code of what blocks the connection, such as `not_allowed`. Null if nothing does. */
  cause: z.string().nullable(),
  message: z.string(),
  remedy: z.string(),
  isTried: z.boolean(),
  /** The result of the connection attempt, or why none was made. */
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

/** The destination of a connectivity test: a host name or an IPv4 address. */
export const reachTargetSchema = z.object({
  host: z.string().regex(/^\w[\w.-]{0,253}$/, "must be a host name or an IPv4 address"),
  port: z.int().min(1).max(65_535).optional(),
  protocol: z.enum(["tcp", "udp"]).default("tcp"),
});

export type ReachTarget = z.infer<typeof reachTargetSchema>;

export const routes = {
  serviceNetwork: {
    method: "GET",
    path: "/v1/services/:namespace/:name/network",
    summary: "Get the networks, DNS names and peers of a service",
    params: serviceParams,
    response: networkViewSchema,
  },
  reach: {
    method: "POST",
    path: "/v1/services/:namespace/:name/reach",
    summary: "Test a real connection from a service to a target",
    params: serviceParams,
    /** `task` is the id of the source task. Default: one task on each node. */
    body: z.strictObject({ ...reachTargetSchema.shape, task: z.string().max(64).optional() }),
    response: reachViewSchema,
  },
  nameless: {
    method: "GET",
    path: "/v1/namespaces/:namespace/nameless",
    summary: "List running containers without service discovery, and how to fix them",
    params: z.object({ namespace: namespaceName }),
    response: z.array(z.string()),
  },
} as const satisfies RouteContracts;
