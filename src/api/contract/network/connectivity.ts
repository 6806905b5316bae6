import { z } from "zod";
import { namespaceName, serviceParams } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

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

/** What is called: a name or an IPv4 address. */
export const targetSchema = z.object({
  host: z.string().regex(/^\w[\w.-]{0,253}$/, "must be a host name or an IPv4 address"),
  port: z.int().min(1).max(65_535).optional(),
  protocol: z.enum(["tcp", "udp"]).default("tcp"),
});

export type Target = z.infer<typeof targetSchema>;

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
    /** `task`: the id of the one that calls; absent: one on each machine. */
    body: z.strictObject({ ...targetSchema.shape, task: z.string().max(64).optional() }),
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
