import { reportedFailure } from "../../model/reasons/failure.ts";
import {
  type ClusterState,
  isAlike,
  memberStatus,
  nodeName,
  type Observations,
  ownEnds,
  type Service,
  statusOf,
  type Task,
  type TaskStatus,
  taskName,
} from "../../model/state/index.ts";
import type { ServiceView } from "../contract/workloads/services.ts";

type Facts = {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly nowMs?: number;
};

const maxTroubles = 3;
/** What has ended again and again is not well just because it runs at this moment. */
const calmMs = 10_000;

const runsOnce = 'What ends is started again; if it is meant to run once, write: restart: "no"';

/** What goes wrong with the tasks of a service's newest version, each cause once. */
export function troublesOf(
  facts: Facts,
  service: Service,
  tasks: readonly Task[],
): Pick<ServiceView, "troubles"> {
  const { state, observations, nowMs = 0 } = facts;
  const troubles: NonNullable<ServiceView["troubles"]> = [];
  for (const task of tasks) {
    const status = statusOf(observations, task);
    if (!status?.message || !isTroubled(status, nowMs)) continue;
    const isCurrent =
      task.desired === "running" &&
      (task.run === undefined || task.result === undefined) &&
      isAlike(service, task.revision, service.revision) &&
      memberStatus(observations, task.nodeId) === "alive";
    const { message } = status;
    if (!isCurrent || troubles.some((each) => each.message === message)) continue;
    const endsWell =
      service.spec.template.restart.condition === "any" &&
      status.exitCode === 0 &&
      ownEnds(status) > 1 &&
      !status.startFailures &&
      status.health !== "unhealthy";
    troubles.push({
      task: taskName(state, task),
      node: nodeName(state, task.nodeId),
      message,
      failure: reportedFailure(status),
      ...(endsWell && { remedy: runsOnce }),
    });
    if (troubles.length === maxTroubles) break;
  }
  return troubles.length === 0 ? {} : { troubles };
}

function isTroubled(status: TaskStatus, nowMs: number): boolean {
  const { phase, health, sinceMs } = status;
  if (phase !== "running") return phase !== "completed";
  return health === "unhealthy" || (ownEnds(status) > 1 && nowMs - sinceMs < calmMs);
}
