// Plans a sandboxed pod, whose containers start in order and restart one at a time.

import { splitServiceKey } from "../../lib/index.ts";
import { containerImages, drainTimeMs } from "../../model/spec/index.ts";
import { claimSpecsOf } from "../../model/state/claims/claim-mounts.ts";
import type { NodeAction, NodePlanInput, TaskPlan } from "../node-plan.ts";
import { containerLabels } from "../runtime/container-labels.ts";
import type { Container } from "../runtime/index.ts";
import { isSandbox, isSandboxed, sandboxName, sandboxRunOf } from "../runtime/sandbox.ts";
import {
  containerNameOf,
  describeMissingNetwork,
  emptyTaskRecord,
  restartsOf,
  type TaskRecord,
} from "../task-record.ts";
import {
  deadlineOf,
  findProgress,
  isEnding,
  listMembers,
  type Member,
  observePod,
  type Pod,
  recordOf,
} from "./observe-pod.ts";
import { findProbeAddress, type ProbeLookup } from "./probe-monitor.ts";
import { joinSandbox } from "./sandbox-container.ts";

export function planSandboxedPod(input: NodePlanInput, pod: Pod): TaskPlan {
  const { task, template } = pod;
  const record = observePod(input, pod, input.records.get(task.id) ?? emptyTaskRecord);
  if (input.busy.has(task.id)) return { record };
  const members = listMembers(template, record);
  const running = members.filter((each) => each.record.running !== undefined);
  // An earlier run may have been started again with the engine's own tools.
  const strays = pod.listed
    .filter(
      ({ id, state }) =>
        state.kind === "running" && !running.some((each) => each.record.running?.id === id),
    )
    .map(({ id }) => ({ id, name: "", template: { ...template, lifecycle: {} } }));
  if (strays.length > 0) return { record, action: { ...buildStop(pod, []), containers: strays } };
  const isFencedOff = input.isFencedOff?.(task) === true;
  if (task.desired === "stopped") return planRemoval(input, pod, record, running);
  // The containers are kept for their logs.
  if (isEnding(task, record) || isFencedOff || input.isSuspending)
    return running.length === 0 ? { record } : { record, action: buildStop(pod, running) };
  if (running.length === 0 && awaitsOrphans(input, pod)) return { record };
  const stranded = running.filter((each) => each.record.stopCause !== undefined);
  if (stranded.length > 0) return { record, action: buildStop(pod, stranded) };
  return planUnhealthy(input, pod, record, running) ?? planStart(input, pod, record, members);
}

/**
 * A pod that was deleted by force leaves the state while it still runs, so only its node can keep a
 * second writer off its claims. Which those were is no longer known.
 */
function awaitsOrphans({ containers, tasks }: NodePlanInput, { task, template }: Pod): boolean {
  if (claimSpecsOf(template).length === 0) return false;
  const prefix = `${splitServiceKey(task.service).namespace}/`;
  return containers.some(
    (each) =>
      each.state.kind === "running" &&
      isSandboxed(each) &&
      each.labels[containerLabels.service]?.startsWith(prefix) &&
      !tasks.some(({ id }) => id === each.taskId),
  );
}

function planRemoval(
  input: NodePlanInput,
  pod: Pod,
  before: TaskRecord,
  running: readonly Member[],
): TaskPlan {
  const { task, template, listed } = pod;
  if (listed.length === 0) return { record: before };
  const record = { ...before, stoppingSinceMs: before.stoppingSinceMs ?? input.monotonicMs };
  const drainMs = Math.min(drainTimeMs(template), task.stopGraceMs ?? Infinity);
  const wakeAtMs = record.stoppingSinceMs + drainMs;
  const mayStop = running.length === 0 || input.isDrained(task) || input.isFencedOff?.(task);
  if (!mayStop && input.monotonicMs < wakeAtMs) return { record, wakeAtMs };
  return { record, action: { ...buildStop(pod, running), removals: inRemovalOrder(listed) } };
}

/** Stops a container whose start hook or probe has failed, and a sandbox without its network. */
function planUnhealthy(
  { probeStateOf }: NodePlanInput,
  pod: Pod,
  record: TaskRecord,
  running: readonly Member[],
): TaskPlan | undefined {
  for (const member of running) {
    const id = member.record.running?.id;
    const lacksNetwork = pod.listed.some((each) => each.id === id && each.lacksNetwork);
    const stop = lacksNetwork
      ? { cause: describeMissingNetwork(member.name).failure, graceMs: 0 }
      : probeStateOf?.(id)?.stop;
    if (stop === undefined) continue;
    const containers = new Map(record.containers);
    containers.set(member.name, { ...member.record, stopCause: stop.cause });
    return { record: { ...record, containers }, action: buildStop(pod, [member], stop.graceMs) };
  }
  return undefined;
}

function planStart(
  { probeStateOf, now, monotonicMs }: NodePlanInput,
  pod: Pod,
  record: TaskRecord,
  members: readonly Member[],
): TaskPlan {
  // The longest wait goes first, so that a container that keeps failing starves no other.
  const [next] = listUnblocked(members, probeStateOf)
    .filter((each) => each.record.running === undefined && each.record.final === undefined)
    .sort((a, b) => a.record.startAtMs - b.record.startAtMs);
  const startAtMs = next?.record.startAtMs ?? Number.POSITIVE_INFINITY;
  if (next && startAtMs <= monotonicMs) return { record, action: buildStart(pod, record, next) };
  const wakeAtMs = Math.min(startAtMs, monotonicMs + deadlineOf(pod) - now);
  return Number.isFinite(wakeAtMs) ? { record, wakeAtMs } : { record };
}

/**
 * Returns the members that wait for no earlier one. An init container has to succeed first, a
 * sidecar has to pass its startup probe, and any container has to finish its start hook.
 */
export function listUnblocked(
  members: readonly Member[],
  probeStateOf: ProbeLookup | undefined,
): readonly Member[] {
  const progress = findProgress(members);
  const blocker = members.findIndex(({ name, role, template, record }, i) => {
    if (name === sandboxName) return record.running === undefined;
    if (i < progress) return false;
    if (role === "init") return record.final !== "succeeded";
    const stage = probeStateOf?.(record.running?.id)?.stage;
    if (template.lifecycle?.isSidecar) return stage !== "started" && stage !== "ready";
    return stage === "hook";
  });
  return blocker === -1 ? members : members.slice(0, blocker + 1);
}

function buildStart(
  { task, template, listed }: Pod,
  record: TaskRecord,
  member: Member,
): NodeAction {
  const { run, running } = recordOf(record, sandboxName);
  const sandbox = listed.find(({ id }) => id === running?.id);
  return {
    kind: "start",
    taskId: task.id,
    task,
    template,
    container: sandbox === undefined ? member : joinSandbox(template, member),
    sandbox: { run, container: sandbox },
    networkOf: sandbox?.id,
    volumesFrom: [],
    images: sandbox === undefined ? [] : containerImages(member.template),
    restarts: member.record.run,
    reuseId: undefined,
    leftovers: inRemovalOrder(findLeftovers(listed, member.name)),
  };
}

/**
 * Keeps the last run of the starting container for its logs. An old sandbox stays while a container
 * refers to it, because Podman would remove them together.
 */
function findLeftovers(listed: readonly Container[], name: string): readonly Container[] {
  const older = listed
    .filter((each) => containerNameOf(each) === name && each.state.kind === "exited")
    .sort((a, b) => restartsOf(a) - restartsOf(b))
    .slice(0, -1);
  const inUse = new Set(listed.filter((each) => !isSandbox(each)).map(sandboxRunOf));
  return listed.filter((each) => {
    if (each.state.kind !== "exited") return each.state.kind === "created";
    return isSandbox(each) ? !inUse.has(restartsOf(each)) : older.includes(each);
  });
}

function inRemovalOrder(containers: readonly Container[]): readonly string[] {
  return containers
    .toSorted((a, b) => Number(isSandbox(a)) - Number(isSandbox(b)))
    .map(({ id }) => id);
}

function buildStop(
  { task, template, listed }: Pod,
  members: readonly Member[],
  graceMs = task.stopGraceMs ?? template.stopGracePeriodMs,
): Extract<NodeAction, { readonly kind: "stop_in_order" }> {
  const containers = members.flatMap(({ name, template, record: { running } }) =>
    running === undefined ? [] : { id: running.id, name, template },
  );
  const address = findProbeAddress(listed);
  return { kind: "stop_in_order", taskId: task.id, containers, graceMs, address, removals: [] };
}
