import { z } from "zod";
import { attentionSchema } from "./attention-views.ts";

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

/** A named volume, and the services that need the data in it. */
export const neededVolumeSchema = z.object({
  volume: z.string(),
  services: z.array(z.string()).readonly(),
});

export const removedNodeSchema = z.object({
  index: z.number(),
  name: z.string(),
  /** Whose data stays behind on the machine. */
  volumes: z.array(neededVolumeSchema).readonly().default([]),
});

/** What is left of a cluster whose quorum is lost. */
export const recoveryViewSchema = z.object({
  clusterId: z.string(),
  /** Up to here the node that answered knows the log to be agreed. */
  commitIndex: z.number(),
  nodes: z.array(
    z.object({
      id: z.string(),
      name: z.string(),
      isSelf: z.boolean(),
      isVoter: z.boolean(),
      /** The last entry of its log; null for one that does not answer. */
      position: z.object({ index: z.number(), term: z.number() }).nullable(),
    }),
  ),
  /** Whose data is given up with the nodes that do not answer, as far as this node knows. */
  volumes: z.array(neededVolumeSchema).readonly().default([]),
  /** Why the node that answered cannot recover the cluster; null when it can. */
  refusal: z.string().nullable(),
});

export const tokenViewSchema = z.object({
  id: z.string(),
  role: z.enum(["node", "viewer", "deploy", "admin"]),
  name: z.string().optional(),
  /** Absent: it is for all. */
  namespaces: z.array(z.string()).optional(),
  expiresAt: time,
  usesLeft: z.number().nullable(),
  status: z.enum(["valid", "expired", "used_up"]).default("valid"),
});

export const createdTokenSchema = tokenViewSchema.extend({
  token: z.string(),
  /** The command that joins another machine with it; empty for a client's token. */
  joinCommand: z.string(),
});

/** What the one who asks may do. Without a token, on a machine's own socket: everything. */
export const whoamiSchema = z.object({
  role: z.enum(["viewer", "deploy", "admin"]),
  /** Null: all. */
  namespaces: z.array(z.string()).nullable(),
  tokenId: z.string().nullable(),
  name: z.string().nullable(),
  expiresAt: time.nullable(),
});

export type Whoami = z.infer<typeof whoamiSchema>;
export type RecoveryView = z.infer<typeof recoveryViewSchema>;
export type StatusView = z.infer<typeof statusViewSchema>;
export type TokenView = z.infer<typeof tokenViewSchema>;
export type CreatedToken = z.infer<typeof createdTokenSchema>;
