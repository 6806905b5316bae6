import { z } from "zod";
import { contextName, contextNameRule } from "../../../model/spec/service-name.ts";
import { voterCounts } from "../../../model/state/voter-counts.ts";
import { decidedSchema } from "../common/changes.ts";
import { attentionSchema } from "../observability/alerts.ts";
import type { RouteContracts } from "../route-contract.ts";

/** What the API shows of the cluster as a whole. */

const time = z.string();

/** Said with every answer about the cluster: whether it can decide now. */
export const quorumViewSchema = z.object({
  hasQuorum: z.boolean(),
  votersAlive: z.number(),
  voters: z.number(),
  /** How many are to vote, where there are so many nodes. */
  maxVoters: z.number().default(5),
});

export const statusViewSchema = z.object({
  version: z.string(),
  clusterId: z.string(),
  /** Absent until somebody gives it one. */
  clusterName: z.string().optional(),
  node: z.object({ id: z.string(), name: z.string() }),
  leader: z.string().nullable(),
  /** From whom a log follower gets the log. */
  feeder: z.string().nullable().default(null),
  /** What needs a person, the worst first; absent where an older daemon answers. */
  attention: z.array(attentionSchema).optional(),
  /** What a person has to look at. */
  warnings: z.array(z.string()).default([]),
  /** Ports that machines cannot serve, such as one that another of their programs has. */
  closedPorts: z
    .array(
      z.object({
        node: z.string(),
        port: z.number(),
        /** Absent: TCP. */
        protocol: z.literal("udp").optional(),
        /** Of a port that is published on one address. */
        address: z.string().optional(),
        /** Whether host names are served there. */
        isHttp: z.boolean(),
        /** The same over TLS. */
        isHttps: z.literal(true).optional(),
        message: z.string(),
      }),
    )
    .default([]),
  /** The machines that have each address on which ports are published, once all have looked. */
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
  /** Services that do not run as they should, with the reasons. */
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
  /** When this node's certificate ends; it is renewed long before. */
  certificateExpiresAt: time.nullable().default(null),
  /** How many services have scaled themselves to zero; absent: none. */
  asleep: z.number().optional(),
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
    response: decidedSchema,
  },
  nameCluster: {
    method: "POST",
    path: "/v1/name",
    summary: "Set the cluster name, which x-context in a manifest refers to",
    body: z.strictObject({ name: z.string().regex(contextName, `must be ${contextNameRule}`) }),
    response: decidedSchema,
  },
} as const satisfies RouteContracts;
