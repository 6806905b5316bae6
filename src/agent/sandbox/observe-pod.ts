// Updates the records of a sandboxed pod's containers from a listing, and decides when it has ended.

import { formatFailure } from "../../model/reasons/format-failure.ts";
import type { TaskFailure } from "../../model/reasons/schemas.ts";
import { containersOf, type TaskContainer, type TaskTemplate } from "../../model/spec/index.ts";
import { startsBeforeMain } from "../../model/spec/pod.ts";
import type { Task } from "../../model/state/index.ts";
import type { NodePlanInput } from "../node-plan.ts";
import type { Container } from "../runtime/index.ts";
import { isSandbox, sandboxName, sandboxRunOf } from "../runtime/sandbox.ts";
import {
  containerNameOf,
  describeExit,
  describeRemoval,
  emptyTaskRecord,
  restartsOf,
  type TaskRecord,
} from "../task-record.ts";
import {
  type ContainerRecord,
  emptyContainerRecord,
  type RunEnd,
  recordExit,
  restartRuleOf,
} from "./container-record.ts";
import { buildSandboxContainer } from "./sandbox-container.ts";

const killedCode = 137;

export type Pod = {
  readonly task: Task;
  readonly template: TaskTemplate;
  /** Its containers in the engine, of all runs. */
  readonly listed: readonly Container[];
};

/** A container of the pod with its record. */
export type Member = TaskContainer & { readonly record: ContainerRecord };

export function recordOf(record: TaskRecord | undefined, name: string): ContainerRecord {
  return record?.containers?.get(name) ?? emptyContainerRecord;
}

/** Returns the sandbox and then the pod's own containers, in start order. */
export function listMembers(template: TaskTemplate, record: TaskRecord | undefined): Member[] {
  return [buildSandboxContainer(template), ...containersOf(template)].map((each) => ({
    ...each,
    record: recordOf(record, each.name),
  }));
}

/** Whether none of the pod's containers will start again. */
export function isEnding(task: Task, record: TaskRecord | undefined): boolean {
  return task.desired === "stopped" || task.result !== undefined || record?.final !== undefined;
}

/** Wall-clock time. */
export function deadlineOf({ task, template }: Pod): number {
  return (
    task.createdAtMs + (task.deadlineMs ?? template.sandbox?.deadlineMs ?? Number.POSITIVE_INFINITY)
  );
}

export function observePod(input: NodePlanInput, pod: Pod, before: TaskRecord): TaskRecord {
  const isOver = isEnding(pod.task, before);
  const known = before.containers === undefined ? recoverSandboxRun(pod.listed) : before;
  const observed = listMembers(pod.template, known).map((member) => ({
    ...member,
    record: observeContainer(input, pod, member, isOver),
  }));
  const outcome = isOver ? undefined : findOutcome(observed, deadlineOf(pod), input.now);
  // Again, so that the exits in this listing count as no restarts.
  if (outcome !== undefined) return observePod(input, pod, { ...before, ...outcome });
  const members = isOver ? observed : alignWithSandbox(observed);
  const containers = new Map(members.map(({ name, record }) => [name, record]));
  return { ...before, containers };
}

/** If the sandbox was removed while no daemon ran, the next one must not reuse its number. */
function recoverSandboxRun(listed: readonly Container[]): TaskRecord {
  const last = Math.max(-1, ...listed.map(sandboxRunOf));
  const isPresent = listed.some((each) => isSandbox(each) && restartsOf(each) === last);
  const record = { ...emptyContainerRecord, run: isPresent ? last : last + 1 };
  return { ...emptyTaskRecord, containers: new Map([[sandboxName, record]]) };
}

/** Replays the runs that the record has not seen yet, which also recovers it after a restart. */
function observeContainer(
  input: NodePlanInput,
  { task, template, listed }: Pod,
  member: Member,
  isOver: boolean,
): ContainerRecord {
  const rule = { ...restartRuleOf(template, member), ...(isOver && { own: "none" as const }) };
  const runs = listed
    .filter((each) => containerNameOf(each) === member.name)
    .sort((a, b) => restartsOf(a) - restartsOf(b));
  let { record } = member;
  for (const container of runs) {
    const { id, state } = container;
    const run = restartsOf(container);
    if (state.kind === "created" || run < record.run + (record.final ? 1 : 0)) continue;
    record = {
      ...record,
      ...(record.startFailures > 0 && { startFailures: 0, failure: undefined }),
      run,
      sandboxRun: sandboxRunOf(container),
      final: undefined,
      running: { id, startedAtMs: state.startedAtMs ?? input.now },
    };
    if (state.kind === "running") continue;
    const lastOutput = input.lastOutputOf?.(id) ?? "";
    const { failure } = describeExit(emptyTaskRecord, member, { ...state, lastOutput });
    const end = describeEnd(record, state, failure, input.terminationMessageOf?.(id));
    record = recordExit(record, end, rule, input.monotonicMs);
  }
  const { running } = record;
  if (!running || input.busy.has(task.id) || runs.some(({ id }) => id === running.id))
    return record;
  const { failure } = describeRemoval(emptyTaskRecord, member.name, input.now);
  const end = describeEnd(record, { exitCode: killedCode, finishedAtMs: input.now }, failure);
  return recordExit(record, end, rule, input.monotonicMs);
}

function describeEnd(
  { running, stopCause }: ContainerRecord,
  { exitCode, finishedAtMs }: { readonly exitCode: number; readonly finishedAtMs: number },
  observed: TaskFailure,
  message?: string,
): RunEnd {
  const failure = stopCause ?? observed;
  const { id: containerId = "", startedAtMs = finishedAtMs } = running ?? {};
  const exit = { containerId, exitCode, reason: failure.reason, startedAtMs, finishedAtMs };
  return { exit: message ? { ...exit, message } : exit, failure };
}

/** The index of the last member that has started in the current sandbox, or -1. */
export function findProgress(members: readonly Member[]): number {
  return members.findLastIndex(({ record }) => record.sandboxRun === members[0]?.record.run);
}

/**
 * A new sandbox has new namespaces. Containers in the old one have to stop, and init containers run
 * again, since they may have set up the network or a volume in memory.
 */
function alignWithSandbox(members: readonly Member[]): readonly Member[] {
  const sandbox = members[0]?.record;
  const progress = findProgress(members);
  const align = ({ name, role, record }: Member, i: number): ContainerRecord => {
    if (name === sandboxName) return record;
    const isCurrent = record.sandboxRun === sandbox?.run;
    if (record.running !== undefined) {
      if (isCurrent) return record;
      const message = `The container ${name} was stopped because the pod's sandbox had ended.`;
      return {
        ...record,
        stopCause: { reason: "interrupted", message, details: { container: name } },
      };
    }
    if (role !== "init") return record;
    // Its container may have been pruned, but a later one would not have started without it.
    if (i < progress) return { ...record, final: "succeeded" };
    if (isCurrent || record.final !== "succeeded") return record;
    const { run, interruptions } = record;
    return { ...record, final: undefined, run: run + 1, interruptions: interruptions + 1 };
  };
  return members.map((member, i) => ({ ...member, record: align(member, i) }));
}

/** A pod ends with its last application container, a failed init container, or its deadline. */
function findOutcome(
  members: readonly Member[],
  deadlineMs: number,
  now: number,
): Pick<TaskRecord, "final" | "failure" | "exitCode"> | undefined {
  const failed = members.find(({ record }) => record.final === "failed");
  const deciding =
    failed?.role === "init" ? [failed] : members.filter((each) => !startsBeforeMain(each));
  const hasEnded = deciding.every(({ record }) => record.final !== undefined);
  const endTimes = deciding.map(({ record }) => record.exits[0]?.finishedAtMs ?? 0);
  if ((hasEnded ? Math.max(...endTimes) : now) >= deadlineMs) {
    const fields = { reason: "deadline_exceeded", details: {} } as const;
    return { final: "failed", failure: { ...fields, message: formatFailure(fields) } };
  }
  if (!hasEnded) return undefined;
  if (failed === undefined) return { final: "completed", exitCode: 0 };
  const { failure, exits } = failed.record;
  return { final: "failed", ...(failure && { failure }), exitCode: exits[0]?.exitCode ?? 0 };
}
