// Derives the status of a sandboxed pod and of each of its containers.

import { truncateTexts } from "../../model/reasons/failure.ts";
import { startsBeforeMain } from "../../model/spec/pod.ts";
import type { ContainerStatus, TaskHealth, TaskPhase } from "../../model/state/index.ts";
import type { ContainerLifecycle } from "../../model/state/task.ts";
import { aggregatePodHealth } from "../pod-status.ts";
import { emptyRestartHistory } from "../restart-policy.ts";
import { sandboxName } from "../runtime/sandbox.ts";
import { emptyTaskRecord, type TaskRecord } from "../task-record.ts";
import { type ContainerRecord, emptyContainerRecord } from "./container-record.ts";
import { isEnding, listMembers, type Member, type Pod, recordOf } from "./observe-pod.ts";
import { listUnblocked } from "./plan-pod.ts";
import type { ProbeLookup, ProbeState } from "./probe-monitor.ts";

/** Lower than the limit for a task, since every container can have a message. */
const maxMessageLength = 500;

export type PodReport = {
  readonly phase: TaskPhase;
  readonly health: TaskHealth;
  /** It is unhealthy only because a container has not become ready yet. */
  readonly isInStartGrace: boolean;
  /** When the last container started or became ready. */
  readonly upSinceMs: number;
  readonly containers: readonly ContainerStatus[];
  /** The containers' records, summed up as for a task with one container. */
  readonly summary: TaskRecord;
};

export function reportPod(
  { task, template }: Pick<Pod, "task" | "template">,
  record: TaskRecord | undefined,
  probeStateOf: ProbeLookup | undefined,
): PodReport {
  const members = listMembers(template, record);
  const own = members.slice(1);
  const probes = own.map((each) => probeStateOf?.(each.record.running?.id));
  const isOver = isEnding(task, record);
  const sandbox = recordOf(record, sandboxName);
  const unblocked = listUnblocked(members, probeStateOf).length - 1;
  const hasInit = own.some(startsBeforeMain);
  const containers = own.map((member, i) => {
    if (member.record.running) return describeRunning(member, member.record.running, probes[i]);
    if (member.record.final || (isOver && member.record.exits.length > 0))
      return describeEnded(member);
    // The sandbox is hidden, so the first container shows why it cannot start.
    const { failure, startFailures } = sandbox;
    if (i === 0 && startFailures > 0)
      return describeWaiting(
        { ...member, record: { ...member.record, failure, startFailures } },
        false,
      );
    return describeWaiting(member, hasInit && i >= unblocked);
  });
  const phase = findPhase(members, isOver, record?.final);
  const worst = aggregatePodHealth(containers);
  const isReady = containers.every(({ lifecycle }) => lifecycle?.isReady);
  const health = isReady || worst === "unhealthy" ? worst : "starting";
  const upTimes = own.map(
    (each, i) => probes[i]?.readySinceMs ?? each.record.running?.startedAtMs ?? 0,
  );
  const sum = (key: "run" | "interruptions") =>
    own.reduce((total, each) => total + each.record[key], 0);
  const history = {
    ...emptyRestartHistory,
    restarts: sum("run"),
    interruptions: sum("interruptions"),
  };
  const suspects = [sandbox, ...own.map((each) => each.record)].slice(
    sandbox.startFailures ? 0 : 1,
  );
  const problem = isOver ? record : findProblem(suspects, containers);
  return {
    phase,
    health: phase === "running" ? health : "none",
    isInStartGrace:
      worst === "unhealthy" &&
      !probes.some((each) => each?.stop ?? (each?.isFailing && each.readySinceMs !== undefined)),
    upSinceMs: Math.max(...upTimes),
    containers,
    summary: { ...emptyTaskRecord, ...problem, history },
  };
}

function findPhase(
  members: readonly Member[],
  isOver: boolean,
  final: TaskRecord["final"],
): TaskPhase {
  const running = members.filter(({ record }) => record.running !== undefined);
  if (isOver) return final !== undefined && running.length === 0 ? final : "stopping";
  const applications = members.filter((each) => !startsBeforeMain(each));
  if (applications.every(({ record }) => record.running ?? record.final)) return "running";
  const isWaiting = members.some(
    ({ record }) => !record.running && !record.final && record.failure,
  );
  return isWaiting || running.every(({ name }) => name === sandboxName) ? "preparing" : "starting";
}

/** Prefers a container that is down, then a failing probe, then the latest exit. */
function findProblem(
  records: readonly ContainerRecord[],
  containers: readonly ContainerStatus[],
): Partial<TaskRecord> {
  const failed = records
    .filter(({ failure }) => failure !== undefined)
    .sort((a, b) => (b.exits[0]?.finishedAtMs ?? 0) - (a.exits[0]?.finishedAtMs ?? 0));
  const down = failed.find(({ running }) => running === undefined);
  const unready = containers.find(({ lifecycle }) => lifecycle?.failure)?.lifecycle?.failure;
  if (down === undefined && unready !== undefined) return { failure: unready };
  const { failure, startFailures, startAtMs, exits } = down ?? failed[0] ?? emptyContainerRecord;
  const exit = startFailures === 0 && exits[0] && { exitCode: exits[0].exitCode };
  return { ...(failure && { failure }), ...exit, startFailures, startAtMs };
}

function describeRunning(
  { name, role, template, record }: Member,
  { id, startedAtMs }: NonNullable<ContainerRecord["running"]>,
  probe: ProbeState | undefined,
): ContainerStatus {
  const stopCause = record.stopCause ?? probe?.stop?.cause;
  const isReady = role !== "init" && probe?.stage === "ready" && stopCause === undefined;
  const isChecked = template.lifecycle?.readiness ?? template.lifecycle?.startup;
  const unready = probe?.stop || probe?.isFailing ? "unhealthy" : "starting";
  const health = isReady || role === "init" ? (isChecked ? "healthy" : "none") : unready;
  const lifecycle = {
    ...describeHistory(record.run, record.exits[0], stopCause ?? probe?.failure),
    isStarted: probe?.stage === "started" || probe?.stage === "ready",
    isReady,
    startedAtMs,
  };
  return { name, role, state: "running", health, containerId: id, lifecycle };
}

function describeEnded({ name, role, record }: Member): ContainerStatus {
  const { run, final, failure, exits } = record;
  const [exit, lastExit] = exits;
  const lifecycle = {
    ...describeHistory(final ? run : run - 1, lastExit, failure),
    isReady: role === "init" && final === "succeeded",
    ...(exit && { exit }),
  };
  const last = exit && { containerId: exit.containerId, exitCode: exit.exitCode };
  return { name, role, state: final ?? "failed", health: "none", ...last, lifecycle };
}

function describeWaiting({ name, role, record }: Member, isBlocked: boolean): ContainerStatus {
  const lifecycle = {
    ...describeHistory(Math.max(0, record.run - 1), record.exits[0], record.failure),
    waitReason: isBlocked ? "initializing" : findWaitReason(record),
  } as const;
  return { name, role, state: "waiting", health: "none", lifecycle };
}

function findWaitReason({ startFailures, crashes }: ContainerRecord) {
  if (startFailures > 0) return "start_failed";
  return crashes > 1 ? "backing_off" : "creating";
}

function describeHistory(
  restarts: number,
  lastExit: ContainerLifecycle["lastExit"],
  failure: ContainerLifecycle["failure"],
): ContainerLifecycle {
  return {
    restarts,
    isStarted: false,
    isReady: false,
    ...(lastExit && { lastExit }),
    ...(failure && { failure: truncateTexts(failure, maxMessageLength) }),
  };
}
