import { z } from "zod";
import { quorumViewSchema } from "../cluster/cluster.ts";
import { nodeViewSchema } from "../cluster/nodes.ts";
import { intentViewSchema } from "../cluster/offline-queue.ts";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";
import { serviceViewSchema } from "../workloads/services.ts";
import { taskViewSchema } from "../workloads/tasks.ts";
import { attentionSchema } from "./alerts.ts";
import { eventViewSchema } from "./events.ts";

/**
 * The cluster as it changes: rows with an `id` each, small enough to be sent whole. None has a
 * specification, a variable's value, or a figure that changes by itself.
 */

const time = z.string();

export const liveClusterSchema = z.object({
  id: z.string(),
  /** Null until somebody gives it one. */
  name: z.string().nullable(),
  version: z.string(),
  /** The machine that answers. */
  node: z.string(),
  leader: z.string().nullable(),
  quorum: quorumViewSchema,
});

export const liveServiceSchema = serviceViewSchema
  .pick({
    namespace: true,
    name: true,
    mode: true,
    desired: true,
    isAsleep: true,
    running: true,
    updated: true,
    completed: true,
    stopping: true,
    revision: true,
    version: true,
    rollout: true,
    pauseCause: true,
    image: true,
    endpoints: true,
    updatedAt: true,
  })
  .extend({
    /** `shop/web`. */
    id: z.string(),
    /** Somebody has stopped it. */
    isStopped: z.boolean(),
    /** Tasks that should run and fit no machine; they have no row. */
    unplaced: z.number(),
    /** Of a job with a schedule. */
    nextDueAt: time.nullable(),
    /** Whether a roll-back without a revision has one to go to. Older daemons do not say. */
    canRollBack: z.boolean().optional(),
  });

export const liveTaskSchema = taskViewSchema.pick({
  id: true,
  name: true,
  namespace: true,
  service: true,
  slot: true,
  revision: true,
  desired: true,
  status: true,
  hasStopped: true,
  health: true,
  run: true,
  isStandby: true,
  isPaused: true,
  restarts: true,
  node: true,
  exitCode: true,
  message: true,
  failure: true,
  createdAt: true,
});

export const liveNodeSchema = nodeViewSchema
  .pick({
    id: true,
    name: true,
    status: true,
    eligibility: true,
    role: true,
    tasks: true,
    address: true,
    labels: true,
    version: true,
  })
  .extend({
    cpu: nodeViewSchema.shape.cpu.omit({ usedMillis: true }),
    memory: nodeViewSchema.shape.memory.omit({ usedBytes: true }),
  });

export const liveIntentSchema = intentViewSchema.extend({ id: z.string() });

/** Rows that are new or differ, and the ids of those that are no more. */
const changesOf = <Row extends z.ZodType>(row: Row) =>
  z.object({ put: z.array(row), gone: z.array(z.string()) }).optional();

export const watchDocumentSchema = z.object({
  /**
   * `snapshot`: forget all, this is what there is. `changes`: since the document before.
   * `alive`: nothing has changed for ten seconds.
   */
  kind: z.enum(["snapshot", "changes", "alive"]),
  /** As `after` of the next request, the stream goes on from here; else it begins with a snapshot. */
  index: z.string(),
  /** By the clock of the machine that answers. */
  time,
  cluster: liveClusterSchema.optional(),
  attention: changesOf(attentionSchema),
  services: changesOf(liveServiceSchema),
  tasks: changesOf(liveTaskSchema),
  nodes: changesOf(liveNodeSchema),
  intents: changesOf(liveIntentSchema),
  /** The newest hundred. */
  events: changesOf(eventViewSchema),
});

export type WatchDocument = z.infer<typeof watchDocumentSchema>;
export type Topic = Exclude<keyof WatchDocument, "kind" | "index" | "time">;
export type LiveCluster = z.infer<typeof liveClusterSchema>;
export type LiveService = z.infer<typeof liveServiceSchema>;
export type LiveTask = z.infer<typeof liveTaskSchema>;
export type LiveNode = z.infer<typeof liveNodeSchema>;
export type LiveIntent = z.infer<typeof liveIntentSchema>;

export const topics = [
  "cluster",
  "attention",
  "services",
  "tasks",
  "nodes",
  "intents",
  "events",
] as const satisfies readonly Topic[];

const topic = `(?:${topics.join("|")})`;

/** A reader of the watch that takes nothing for so long, once the buffers are full, is cut off. */
export const stalledReaderMs = 30_000;

export const routes = {
  watch: {
    method: "GET",
    path: "/v1/watch",
    summary: "Stream a snapshot of the cluster, then its changes",
    query: z.object({
      /** With commas between; absent: all. */
      topics: z
        .string()
        .max(200)
        .regex(new RegExp(`^${topic}(?:,${topic})*$`), {
          error: ({ input }) =>
            `"${input}" is no list of topics. Write some of these, with commas between: ${topics.join(", ")}`,
        })
        .optional(),
      /** Of what belongs to a namespace, only that of this one. */
      namespace: namespaceName.optional(),
      /** The `index` of the last document that was read with the same topics and namespace. */
      after: z.string().max(100).optional(),
    }),
    response: watchDocumentSchema,
    stream: true,
    stalledMs: stalledReaderMs,
  },
} as const satisfies RouteContracts;
