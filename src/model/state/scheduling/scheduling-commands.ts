// Schemas of the commands that cordon or shut down a node, stop one task and delete one job run.

import { z } from "zod";
import { nodeIdSchema, serviceKeySchema, taskIdSchema } from "../fsm/id-schemas.ts";

export const schedulingCommandSchemas = [
  z.object({ kind: z.literal("cordon_node"), nodeId: nodeIdSchema, isCordoned: z.boolean() }),
  /** A node announces the shutdown of its host, or the next phase of it. */
  z.object({
    kind: z.literal("announce_shutdown"),
    nodeId: nodeIdSchema,
    phase: z.enum(["moving", "stopping"]),
    sinceMs: z.number(),
  }),
  /** Ends the shutdown that began at `sinceMs`: the node has returned, or is overdue. */
  z.object({
    kind: z.literal("end_shutdown"),
    nodeId: nodeIdSchema,
    sinceMs: z.number(),
    cause: z.enum(["returned", "expired"]),
  }),
  /** From a node whose daemon is about to restart, before it lengthens any lease. */
  z.object({
    kind: z.literal("extend_leases"),
    nodeId: nodeIdSchema,
    durationMs: z.int().positive(),
  }),
  /** From that node, once its watchdog enforces the ordinary leases again. */
  z.object({ kind: z.literal("end_lease_extension"), nodeId: nodeIdSchema, id: z.int() }),
  /** From a task's node, whose watchdog enforces this lease. Without one, the task's lease ends. */
  z.object({
    kind: z.literal("record_lease"),
    taskId: taskIdSchema,
    leaseMs: z.int().positive().optional(),
  }),
  /** Stops a task, which the scheduler then replaces. A bare pod's object is deleted instead. */
  z.object({
    kind: z.literal("stop_task"),
    service: serviceKeySchema,
    taskId: taskIdSchema,
    /** Asserts that a sandboxed task has exited, without waiting for its node to confirm that. */
    isForced: z.boolean().optional(),
    /** Replaces the template's grace period, unless the task is already stopping. */
    graceMs: z.int().nonnegative().optional(),
    /** Makes it an eviction, which disruption budgets limit. Lists their pods that are ready. */
    ready: z.array(taskIdSchema).optional(),
    nowMs: z.number(),
  }),
  /** Deletes a run of a scheduled job with its tasks, whether or not it has ended. */
  z.object({
    kind: z.literal("delete_run"),
    service: serviceKeySchema,
    run: z.int().positive(),
    nowMs: z.number(),
  }),
  /** Ends the active runs of a job as failed. */
  z.object({ kind: z.literal("cancel_runs"), service: serviceKeySchema, nowMs: z.number() }),
] as const;

export type SchedulingCommand = Readonly<z.infer<(typeof schedulingCommandSchemas)[number]>>;
