import { z } from "zod";
import { contextNamePattern, contextNameRule } from "../../../model/spec/service-name.ts";
import { limitsSchema } from "../../../model/state/limits/limits-schema.ts";
import { voterCounts } from "../../../model/state/voter-counts.ts";
import { committedSchema } from "../common/changes.ts";
import { alertViewSchema } from "../observability/alerts.ts";
import type { RouteContracts } from "../route-contract.ts";
import { oldProxyViewSchema } from "./upgrade.ts";

/** API contract for the cluster's status, name, voter count and limits. */

const time = z.string();

/** Whether the cluster can commit changes now. */
export const quorumViewSchema = z.object({
  hasQuorum: z.boolean(),
  votersAlive: z.number(),
  voters: z.number(),
  /** The target number of voters, given enough nodes. */
  maxVoters: z.number().default(5),
});

/** With its defaults, `skein upgrade` can read the status of any release, and refuse it by name. */
export const statusViewSchema = z.object({
  version: z.string(),
  clusterId: z.string(),
  /** Absent until the cluster is named. */
  clusterName: z.string().optional(),
  node: z.object({ id: z.string(), name: z.string() }),
  leader: z.string().nullable(),
  /** The replication source of a log follower. */
  feeder: z.string().nullable().default(null),
  /** Alerts, most severe first. */
  attention: z.array(alertViewSchema).default([]),
  /** Warnings for the operator. */
  warnings: z.array(z.string()).default([]),
  /** Ports that a node cannot serve, for example because another process has bound them. */
  closedPorts: z
    .array(
      z.object({
        node: z.string(),
        port: z.number(),
        /** Absent: TCP. */
        protocol: z.literal("udp").optional(),
        /** Set if the port is published on a single address. */
        address: z.string().optional(),
        /** Whether the port serves HTTP ingress. */
        isHttp: z.boolean(),
        /** Whether the port serves HTTPS ingress. */
        isHttps: z.literal(true).optional(),
        message: z.string(),
      }),
    )
    .default([]),
  /** The nodes that have each address with published ports, once all nodes have checked. */
  portAddresses: z.record(z.string(), z.array(z.string())).optional(),
  term: z.number(),
  commitIndex: z.number(),
  appliedIndex: z.number(),
  quorum: quorumViewSchema,
  nodes: z.object({
    total: z.number(),
    alive: z.number(),
    suspect: z.number().default(0),
    failed: z.number().default(0),
    left: z.number().default(0),
    draining: z.array(z.string()).default([]),
  }),
  services: z.number(),
  /** Services that have not converged, with the reasons. */
  unsettled: z
    .array(
      z.object({
        service: z.string(),
        running: z.number(),
        desired: z.number(),
        reasons: z.array(z.string()),
      }),
    )
    .default([]),
  /** Expiry of this node's certificate, which is renewed well in advance. */
  certificateExpiresAt: time.nullable().default(null),
  /** Number of services that have scaled to zero. Absent if there are none. */
  asleep: z.number().optional(),
  /** Set if a volume has snapshots or standbys. See `listProtectedVolumes`. */
  hasPools: z.literal(true).optional(),
  /** Set if a namespace follows a Git repository. See `listSources`. */
  hasSources: z.literal(true).optional(),
  /** The range of service addresses. Absent until the first address is assigned. */
  addressRange: z.string().optional(),
  /** Replaced proxies that still serve connections. Absent if there are none. */
  oldProxies: z.array(oldProxyViewSchema).optional(),
  publicAddress: z.object({ address: z.string(), holders: z.array(z.string()) }).optional(),
  tasks: z.object({ desired: z.number(), running: z.number() }),
});

export type StatusView = z.infer<typeof statusViewSchema>;

export const routes = {
  status: {
    method: "GET",
    path: "/v1/status",
    summary: "Get the status of the cluster",
    response: statusViewSchema,
  },
  setMaxVoters: {
    method: "POST",
    path: "/v1/voters",
    summary: "Set the maximum number of Raft voters",
    body: z.strictObject({ maxVoters: z.literal(voterCounts) }),
    response: committedSchema,
  },
  getLimits: {
    method: "GET",
    path: "/v1/limits",
    summary: "Get the limits on replicated state and on tokens, and the size of the state",
    response: z.object({
      limits: limitsSchema,
      clusterBytes: z.number(),
      namespaces: z.array(z.object({ namespace: z.string(), bytes: z.number() })),
    }),
  },
  setLimits: {
    method: "POST",
    path: "/v1/limits",
    summary: "Change some limits, and keep the others",
    body: z.strictObject(limitsSchema.shape).partial(),
    response: committedSchema,
  },
  nameCluster: {
    method: "POST",
    path: "/v1/name",
    summary: "Set the cluster name, which x-context in a manifest refers to",
    body: z.strictObject({
      name: z.string().regex(contextNamePattern, `must be ${contextNameRule}`),
    }),
    response: committedSchema,
  },
} as const satisfies RouteContracts;
