// Why a task is stopped: a code with fields, and the sentence that users see for it.

import { z } from "zod";
import { pluralize } from "../../lib/index.ts";
import type { TaskFailure } from "./schemas.ts";

/** The node of the task that takes over. Absent if there is no such task yet. */
const successorNode = z.string().optional();

/** The replicated state holds these, so a new code or field needs a new cluster version. */
export const stopCauseSchema = z.discriminatedUnion("code", [
  // The task failed. Only these three come with a failure.
  z.object({ code: z.literal("failed") }),
  z.object({ code: z.literal("not_started"), node: z.string() }),
  z.object({ code: z.literal("withdrawn") }),

  // An update. With `stopped_for_…`, the successor waits until the task has exited.
  z.object({
    code: z.literal("stopped_for_update"),
    revision: z.number(),
    lacksRoom: z.literal(true).optional(),
  }),
  z.object({ code: z.literal("stopped_for_dependency") }),
  z.object({ code: z.literal("updated"), revision: z.number(), successorNode }),
  z.object({ code: z.literal("dependency_updated"), successorNode }),
  z.object({
    code: z.literal("replaced"),
    revision: z.number(),
    hadNoTraffic: z.literal(true).optional(),
  }),

  // Its node. A fenced task stops before its successor is created.
  z.object({ code: z.enum(["node_lost", "engine_lost"]), successorNode }),
  z.object({
    code: z.enum(["node_draining", "constraint_unmet"]),
    successorNode,
    isFenced: z.literal(true).optional(),
  }),
  z.object({ code: z.enum(["node_ineligible", "abandoned"]) }),

  // Placement and storage.
  z.object({
    code: z.literal("preempted"),
    /** The task that needs the room: `shop/db.1`. */
    preemptor: z.string(),
    preemptorPriority: z.number(),
    priority: z.number(),
  }),
  z.object({ code: z.literal("rebalanced"), successorNode }),
  z.object({ code: z.literal("move_cancelled"), problem: z.enum(["failing", "late", "full"]) }),
  z.object({ code: z.literal("volume_locked"), purpose: z.string() }),
  z.object({ code: z.literal("data_elsewhere") }),

  // The task is no longer wanted.
  z.object({ code: z.literal("scaled_down"), replicas: z.number() }),
  z.object({ code: z.enum(["never_ready", "duplicate", "deleted", "evicted", "runs_again"]) }),
  z.object({ code: z.enum(["service_stopped", "service_removed", "became_job", "left_job"]) }),

  // Jobs.
  z.object({ code: z.literal("slot_completed"), node: z.string() }),
  z.object({ code: z.enum(["run_succeeded", "run_failed", "run_over"]), run: z.number() }),
  z.object({ code: z.literal("run_expired"), keptRuns: z.number() }),
  z.object({ code: z.enum(["run_deleted", "job_suspended"]) }),
]);

export type StopCause = Readonly<z.infer<typeof stopCauseSchema>>;

/** Limits a sentence that quotes a failure. */
export const maxStopReasonLength = 500;

/**
 * The sentence for a stop. `apply` itself stores those of `deleted`, `evicted`, `runs_again`,
 * `data_elsewhere` and `volume_locked`, so rewording one of these needs a new cluster version.
 */
export function formatStopCause(cause: StopCause, failure?: TaskFailure): string {
  switch (cause.code) {
    case "failed":
      return quoteFailure("Failed", failure);
    case "not_started":
      return quoteFailure(`Failed: it could not be started on ${cause.node}`, failure);
    case "withdrawn":
      return quoteFailure("Withdrawn, because its revision could not start", failure);
    case "stopped_for_update":
      return cause.lacksRoom
        ? `Stopped first, because no node has room for revision ${cause.revision} beside it.`
        : `Stopped first, to be updated to revision ${cause.revision}.`;
    case "stopped_for_dependency":
      return "Stopped, to start anew after a service that it depends on was updated.";
    case "updated":
      return withSuccessor(`Updated to revision ${cause.revision}`, cause);
    case "dependency_updated":
      return withSuccessor("A service that it depends on was updated", cause);
    case "replaced":
      return cause.hadNoTraffic
        ? `Replaced by revision ${cause.revision} before it got traffic.`
        : `Replaced by revision ${cause.revision}.`;
    case "node_lost":
      return withSuccessor("Its node was lost", cause);
    case "engine_lost":
      return withSuccessor("Its node's container engine was lost", cause);
    case "node_draining":
      return withSuccessor("Its node is draining", cause);
    case "constraint_unmet":
      return withSuccessor("Its node does not meet the constraints any more", cause);
    case "node_ineligible":
      return "Its node is draining or does not meet the constraints any more.";
    case "abandoned":
      return "Its node was down for too long.";
    case "preempted":
      return `Preempted by ${cause.preemptor} (priority ${cause.preemptorPriority} > ${cause.priority}).`;
    case "rebalanced":
      return withSuccessor("Rebalanced", cause);
    case "move_cancelled":
      return `The move was cancelled: the new task ${moveProblems[cause.problem]}.`;
    case "volume_locked":
      return `Stopped while its volume is being ${cause.purpose}.`;
    case "data_elsewhere":
      return "Its data is not on its node.";
    case "scaled_down":
      return `Scaled down to ${pluralize(cause.replicas, "replica")}.`;
    case "never_ready":
      return "Scaled down before it became ready.";
    case "duplicate":
      return "Another task does the same work.";
    case "deleted":
      return "Deleted on request.";
    case "evicted":
      return "Evicted on request.";
    case "runs_again":
      return "It had ended, and a deploy runs it again.";
    case "service_stopped":
      return "The service was stopped.";
    case "service_removed":
      return "The service was removed.";
    case "became_job":
      return "The service became a job.";
    case "left_job":
      return "The service is no job any more.";
    case "slot_completed":
      return `The task on ${cause.node} has done its work.`;
    case "run_succeeded":
      return `Run ${cause.run} of the job has succeeded.`;
    case "run_failed":
      return `Run ${cause.run} of the job has failed.`;
    case "run_over":
      return `Run ${cause.run} of the job is over.`;
    case "run_expired":
      return `The last ${cause.keptRuns} runs are kept.`;
    case "run_deleted":
      return "The run was deleted.";
    case "job_suspended":
      return "The job is suspended.";
  }
}

const moveProblems = {
  failing: "is unhealthy or keeps exiting",
  late: "did not become ready in time",
  full: "no longer fits on its node",
} as const;

function quoteFailure(introduction: string, failure: TaskFailure | undefined): string {
  return `${introduction}: ${failure?.message ?? ""}`.slice(0, maxStopReasonLength);
}

function withSuccessor(
  clause: string,
  cause: { readonly successorNode?: string | undefined; readonly isFenced?: true | undefined },
): string {
  if (cause.isFenced) return `${clause}; it stops before another one starts.`;
  if (cause.successorNode === undefined) return `${clause}.`;
  return `${clause}; a new task on ${cause.successorNode} replaces it.`;
}
