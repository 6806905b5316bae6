import { z } from "zod";
import { failureSchema } from "../../../model/reasons/schemas.ts";
import { anyNamespace, serviceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

/** API contract for listing tasks. */

const time = z.string();

/** One container of a pod. The role `companion` is a sidecar. */
const containerViewSchema = z.object({
  name: z.string(),
  role: z.enum(["init", "main", "companion"]),
  status: z.enum(["waiting", "running", "succeeded", "failed"]),
  health: z.enum(["none", "starting", "healthy", "unhealthy"]),
  image: z.string(),
  containerId: z.string().nullable(),
  exitCode: z.number().nullable(),
});

export const taskViewSchema = z.object({
  id: z.string(),
  /** `web.3`, or `web.n2` in a global service. */
  name: z.string(),
  /** The name of its pod, if its service is a Kubernetes workload. */
  pod: z.string().optional(),
  /** The `container_name` values from the manifest, numbered if there are several tasks. */
  containerNames: z.array(z.string()).optional(),
  namespace: z.string(),
  service: z.string(),
  slot: z.number(),
  revision: z.number(),
  desired: z.enum(["running", "stopped"]),
  /** The observed status: `pending` until its node reports, `unknown` if that is unreachable. */
  status: z.enum([
    "pending",
    "preparing",
    "starting",
    "running",
    "stopping",
    "completed",
    "failed",
    "unknown",
  ]),
  /** A `stopping` task has finished stopping. */
  hasStopped: z.literal(true).optional(),
  phase: z.enum(["Pending", "Running", "Succeeded", "Failed", "Unknown"]).default("Pending"),
  /** The run of the job that it belongs to. */
  run: z.number().nullable().default(null),
  /** Why the scheduler chose this node. */
  placement: z.string().default(""),
  /** The Raft index at which it was created. */
  createdAtIndex: z.number().nullable().default(null),
  health: z.enum(["none", "starting", "healthy", "unhealthy"]),
  /** In a blue-green service: another revision gets the traffic. */
  isStandby: z.boolean().default(false),
  /** Whether it has anonymous volumes. */
  hasUnnamedVolumes: z.boolean().default(false),
  /** It was paused directly in the container engine, and gets no traffic. */
  isPaused: z.literal(true).optional(),
  /** It is unhealthy, but has never been healthy and is left running until its start deadline. */
  isInStartGrace: z.literal(true).optional(),
  /** CPU throttling over the last 30 seconds. Absent if there was none. */
  throttledPercent: z.number().optional(),
  restarts: z.number(),
  node: z.string(),
  nodeId: z.string(),
  image: z.string(),
  containerId: z.string().nullable(),
  /** A pod's containers in start order. Empty for a single-container task. */
  containers: z.array(containerViewSchema).default([]),
  /** The fixed address of its slot. Absent if none is allocated. */
  address: z.string().optional(),
  /** The ports that a running task listens on, such as `53/udp`. */
  listens: z.array(z.string()).optional(),
  /** Whether a running task has service discovery. */
  hasNames: z.boolean().optional(),
  ports: z.array(z.string()),
  exitCode: z.number().nullable(),
  message: z.string(),
  /** The failure that `message` quotes. */
  failure: failureSchema.optional(),
  reason: z.string(),
  createdAt: time,
});

export type TaskView = z.infer<typeof taskViewSchema>;

export const routes = {
  listTasks: {
    method: "GET",
    path: "/v1/tasks",
    summary: "List tasks",
    query: z.object({ namespace: anyNamespace.optional(), service: serviceName.optional() }),
    response: z.array(taskViewSchema),
  },
} as const satisfies RouteContracts;
