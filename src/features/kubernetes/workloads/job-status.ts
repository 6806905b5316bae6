// Derives the status of a Job from the committed record of its run.

import type { IJobStatus } from "kubernetes-models/batch/v1/JobStatus";
import {
  countResults,
  type JobRun,
  type Service,
  serviceKeyOf,
  tasksOf,
} from "../../../model/state/index.ts";
import { listPendingSlots } from "../pods/pending-slots.ts";
import { condition } from "../pods/pod-status.ts";
import type { View } from "../resource.ts";
import { formatTime } from "../time.ts";
import { countTasks, omitZeros } from "./replica-counts.ts";
import { pendingRunOf } from "./workload.ts";

export function jobStatus(view: View, service: Service, run: JobRun | undefined): IJobStatus {
  const conditions = conditionsOf(service, run);
  const idle = { ...(conditions.length > 0 && { conditions }), ready: 0 };
  if (run === undefined) return idle;
  const tasks = tasksOf(view.state, serviceKeyOf(service.spec)).filter(
    (task) => task.run === run.number && task.desired === "running",
  );
  const { replicas, readyReplicas } = countTasks(
    view,
    service,
    tasks.filter(({ result }) => !result),
  );
  const pending = run === pendingRunOf(service) ? listPendingSlots(view, service).length : 0;
  const completedIndexes =
    service.spec.batch?.isIndexed && formatIndexes(run.attempts?.succeededSlots);
  return {
    ...idle,
    startTime: formatTime(run.startedAtMs),
    ...(run.state === "succeeded" && {
      completionTime: formatTime(run.endedAtMs ?? run.startedAtMs),
    }),
    ...omitZeros({ active: replicas + pending, ...(run.counts ?? countResults(run, tasks)) }),
    ...(completedIndexes && { completedIndexes }),
    ready: readyReplicas,
  };
}

function conditionsOf({ spec, updatedAtMs }: Service, run: JobRun | undefined) {
  const atMs = run?.endedAtMs ?? updatedAtMs;
  const build = (types: readonly string[], reason: string, message: string) =>
    types.map((type) => ({
      ...condition(type, true, atMs),
      lastProbeTime: formatTime(atMs),
      reason,
      message,
    }));
  if (run?.state === "succeeded")
    return build(
      ["SuccessCriteriaMet", "Complete"],
      "CompletionsReached",
      "Enough pods have succeeded.",
    );
  if (run?.state === "failed") {
    const reason = run.cause === "deadline" ? "DeadlineExceeded" : "BackoffLimitExceeded";
    return build(["FailureTarget", "Failed"], reason, run.message);
  }
  return spec.batch?.isSuspended
    ? build(["Suspended"], "JobSuspended", "No pods start until it is resumed.")
    : [];
}

/** Formats the slots 1, 2, 3 and 5 as `0-2,4`. */
function formatIndexes(slots: readonly number[] = []): string {
  const ranges = Map.groupBy(
    slots.map((slot) => slot - 1).sort((a, b) => a - b),
    (index, i) => index - i,
  );
  return [...ranges.values()]
    .map((range) => (range.length > 2 ? `${range[0]}-${range.at(-1)}` : range.join()))
    .join();
}
