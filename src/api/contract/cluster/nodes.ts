// API contract for listing, draining, labelling and removing nodes.

import { z } from "zod";
import { failureSchema, pendingReasonSchema } from "../../../model/reasons/schemas.ts";
import type { RouteContracts } from "../route-contract.ts";

const time = z.string();

export const nodeViewSchema = z.object({
  id: z.string(),
  name: z.string(),
  status: z.enum(["ready", "suspect", "failed", "left", "unknown"]),
  eligibility: z.enum(["active", "drain"]),
  /** `learner`: about to become a voter. `follower`: replicates the Raft log without voting. */
  role: z.enum(["leader", "voter", "learner", "follower"]),
  /** Whether this is the responding node. */
  isSelf: z.boolean(),
  tasks: z.number(),
  /** Usage covers the whole host and is up to about ten seconds old. Null if unknown. */
  cpu: z.object({
    capacityMillis: z.number(),
    reservedMillis: z.number(),
    usedMillis: z.number().nullable().default(null),
  }),
  memory: z.object({
    capacityBytes: z.number(),
    reservedBytes: z.number(),
    usedBytes: z.number().nullable().default(null),
  }),
  /** The file system that holds the daemon's data; null when not known. */
  disk: z.object({ capacityBytes: z.number(), usedBytes: z.number() }).nullable().default(null),
  address: z.string(),
  labels: z.record(z.string(), z.string()),
  version: z.string(),
  runtime: z.string(),
  platform: z.string(),
  admittedAt: time,
  /** Set if the daemon last reported that it is verifying another version. */
  isUpgrading: z.boolean().optional(),
  /** It keeps its tasks, but gets no new ones except those of global services. */
  isCordoned: z.boolean().optional(),
  /** Set from when its host begins to reboot or power off, until it is back or overdue. */
  shutdown: z.object({ phase: z.enum(["moving", "stopping"]), sinceMs: z.number() }).optional(),
});

export const nodeTaskSchema = z.object({
  id: z.string(),
  namespace: z.string(),
  name: z.string(),
  desired: z.enum(["running", "stopped"]),
  status: z.string(),
  health: z.string(),
  restarts: z.number(),
  /** Exit code of the previous container. Null if none has exited. */
  exitCode: z.number().nullable(),
  message: z.string(),
  /** The failure that `message` quotes. */
  failure: failureSchema.optional(),
});

export const nodeDetailSchema = nodeViewSchema.extend({
  /** When the responding node last had evidence that this node is alive. */
  lastSeenAt: time.nullable(),
  /** Its replication source. Null for voters. */
  feeder: z.string().nullable(),
  /** The node accepts no inbound connections, and is reached over those that it opened. */
  isDialOutOnly: z.boolean().default(false),
  /** Its applied Raft index; that of its last report if it does not respond. */
  logIndex: z.number().nullable(),
  /** Digest of its copy of the replicated state. */
  digest: z.object({ index: z.number(), value: z.string() }).nullable(),
  /** The tasks that should run on the node, and those that still do. */
  taskList: z.array(nodeTaskSchema),
  /** Describes its copies of volumes with snapshots, if it has any. */
  copies: z.array(z.string()).optional(),
  /** During a drain: why tasks remain on the node. */
  pending: z.array(z.string()),
  /** The same with reason codes. */
  pendingReasons: z.array(pendingReasonSchema).optional(),
});

export type NodeView = z.infer<typeof nodeViewSchema>;
export type NodeTask = z.infer<typeof nodeTaskSchema>;
export type NodeDetail = z.infer<typeof nodeDetailSchema>;

/** The name of a storage record, and the services that need the data in it. */
export const neededVolumeSchema = z.object({
  volume: z.string(),
  services: z.array(z.string()).readonly(),
});

/** Recorded data on nodes that leave. */
export const abandonedStorageSchema = z.array(
  z.object({
    name: z.string(),
    /** `volume`, `synced`, `path` or `image`. */
    kind: z.string(),
    /** Empty if none uses it now. */
    services: z.array(z.string()).readonly(),
    /** The node whose imported backup takes over. Without one, its services wait. */
    replacement: z.string().optional(),
    /** The time of its last off-site backup. */
    backupAtMs: z.number().optional(),
    /** The remaining nodes that it can fail over to. */
    standbys: z.array(z.string()).optional(),
  }),
);

export const removedNodeSchema = z.object({
  index: z.number(),
  name: z.string(),
  /** Volumes whose data stays on the removed node. */
  volumes: z.array(neededVolumeSchema).readonly().default([]),
  storage: abandonedStorageSchema,
  /** Describes its copies of volumes with snapshots. */
  copies: z.array(z.string()).optional(),
  /** It has held the cluster key that is in use. */
  heldKey: z.boolean().optional(),
});

/** A node's name or full id. */
const nodeParams = z.object({ node: z.string() });

const labelName = z
  .string()
  .regex(
    /^[A-Za-z0-9][\w./-]{0,127}$/,
    "a label name must be at most 128 letters, digits, dots, slashes and dashes",
  );

export const routes = {
  listNodes: {
    method: "GET",
    path: "/v1/nodes",
    summary: "List nodes",
    response: z.array(nodeViewSchema),
  },
  getNode: {
    method: "GET",
    path: "/v1/nodes/:node",
    summary: "Get a node and its tasks",
    params: nodeParams,
    response: nodeDetailSchema,
  },
  removeNode: {
    method: "DELETE",
    path: "/v1/nodes/:node",
    summary: "Remove a node from the cluster",
    params: nodeParams,
    query: z.object({
      force: z.enum(["true", "false"]).default("false"),
      /** Allows removing the responding node, which may stop before it responds. */
      self: z.literal("true").optional(),
    }),
    response: removedNodeSchema,
  },
  setEligibility: {
    method: "POST",
    path: "/v1/nodes/:node/eligibility",
    summary: "Drain or cordon a node, or make it schedulable again",
    params: nodeParams,
    body: z.strictObject({
      eligibility: z.enum(["active", "drain", "cordon"]),
      /** The drain stops pods even if their disruption budgets forbid that. */
      ignoresBudgets: z.boolean().optional(),
    }),
    response: nodeDetailSchema,
  },
  labelNode: {
    method: "POST",
    path: "/v1/nodes/:node/labels",
    summary: "Set or remove node labels",
    params: nodeParams,
    /** Null removes a label. */
    body: z.strictObject({ labels: z.record(labelName, z.string().max(255).nullable()) }),
    response: nodeDetailSchema,
  },
} as const satisfies RouteContracts;
