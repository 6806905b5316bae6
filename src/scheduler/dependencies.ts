import { type ServiceKey, serviceKey } from "../lib/index.ts";
import { conditionTexts } from "../model/reasons/codes.ts";
import { type DependencySpec, isJobMode, isSwitchedOff } from "../model/spec/index.ts";
import { isScaledToZero, type JobRun, type Service, type Task } from "../model/state/index.ts";
import type { Draft } from "./draft.ts";
import type { UnmetDependency } from "./explain/explain.ts";
import { isUpToDate } from "./facts.ts";
import { hasSlept } from "./sleepers.ts";

/**
 * Returns the `depends_on` condition that blocks the first start of a service's newest revision, if
 * any. Once the revision has had a task, dependencies no longer block it.
 */
export function whatIsWaitedFor(
  draft: Draft,
  key: ServiceKey,
  service: Service,
): UnmetDependency | undefined {
  const { dependsOn = [] } = service.spec;
  if (dependsOn.length === 0) return undefined;
  const isStarted = draft.everyTaskOf(key).some((task) => isUpToDate(service, task.revision));
  if (isStarted || hasSlept(service)) return undefined;
  for (const each of dependsOn) {
    const unmet = whyUnmet(draft, service, each);
    if (unmet !== undefined) return unmet;
  }
  return undefined;
}

/**
 * Returns the log index of the latest update among the ready `restart: true` dependencies, or 0.
 * Older tasks must be replaced.
 */
export function restartsSince(draft: Draft, service: Service): number {
  const bound = (service.spec.dependsOn ?? []).filter(({ restart }) => restart);
  const indexes = bound.map((each) => {
    const other = draft.facts.state.services.get(keyOf(service, each));
    const updatedAtIndex = other?.revisions?.at(-1)?.index ?? 0;
    return whyUnmet(draft, service, each) === undefined ? updatedAtIndex : 0;
  });
  return Math.max(0, ...indexes);
}

function keyOf({ spec }: Service, { service }: DependencySpec): ServiceKey {
  return serviceKey(spec.namespace, service);
}

function whyUnmet(
  draft: Draft,
  service: Service,
  dependency: DependencySpec,
): UnmetDependency | undefined {
  const key = keyOf(service, dependency);
  const other = draft.facts.state.services.get(key);
  const { service: name, condition } = dependency;
  const unmet = (progress: string, details: UnmetDependency["details"] = {}) => ({
    text: `${name} ${conditionTexts[condition]}${progress}`,
    details: { dependency: name, condition, ...details },
  });
  if (other === undefined) {
    return dependency.isRequired ? unmet(", but that service does not exist") : undefined;
  }
  if (isSwitchedOff(other.spec)) return undefined;
  const run = newestRun(other);
  if (run?.state === "succeeded") return undefined;
  if (dependency.condition === "completed") {
    if (run === undefined) return unmet("");
    if (run.state === "active") return unmet(` (run ${run.number})`);
    return unmet(`: ${endOf(run)}`, run.state === "failed" ? { failedRun: run.number } : {});
  }
  // It has served before, and the first connection wakes it.
  if (isScaledToZero(other)) return undefined;
  const tasks = draft
    .everyTaskOf(key)
    .filter((task) => task.desired === "running" && isUpToDate(other, task.revision));
  const isMet = tasks.some((task) =>
    dependency.condition === "healthy" ? draft.facts.isSettled(task) : hasStarted(draft, task),
  );
  return isMet ? undefined : unmet(statusText(draft, tasks));
}

/** The latest run of the job's current revision. An older revision's success does not count. */
function newestRun(service: Service): JobRun | undefined {
  if (!isJobMode(service.spec.mode)) return undefined;
  return service.runs?.findLast((run) => isOfPresent(service, run));
}

/**
 * Whether a run belongs to the current revision. An unscheduled job runs for every revision, even
 * an equivalent one.
 */
export function isOfPresent(service: Service, { revision }: JobRun): boolean {
  return service.spec.schedule === undefined
    ? revision === service.revision
    : isUpToDate(service, revision);
}

function endOf({ number, state, message }: JobRun): string {
  return `its run ${number} ${state}${message === "" ? "" : ` (${message})`}`;
}

function hasStarted({ facts }: Draft, task: Task): boolean {
  const phase = facts.isAlive(task.nodeId) ? facts.status(task)?.phase : undefined;
  return phase === "running" || phase === "completed";
}

/** Formats the progress of the dependency's first task, in parentheses. */
function statusText({ facts }: Draft, [task]: readonly Task[]): string {
  if (task === undefined) return "";
  if (!facts.isAlive(task.nodeId)) return ` (the node of replica ${task.slot} is unreachable)`;
  const status = facts.status(task);
  const state = status?.phase === "running" ? status.health : status?.phase;
  return ` (replica ${task.slot} is ${state ?? "pending"})`;
}
