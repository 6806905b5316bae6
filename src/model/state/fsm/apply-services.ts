// Applies the commands that create, update, scale and remove services.

import type { ServiceKey } from "../../../lib/index.ts";
import { editMap, withEntry } from "../../../lib/persistent-map.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import { isExpiredJob } from "../alert-record.ts";
import {
  type ApplyResult,
  accepted,
  type CommandOf,
  markStopped,
  rejected,
} from "../apply-result.ts";
import { markFinished } from "../backups/finished-services.ts";
import { type ClusterState, type Service, serviceKeyOf, templateOf } from "../cluster-state.ts";
import { taskResources } from "../held-resources.ts";
import { allocatePorts, checkPortsAllocated } from "../network/allocate-ports.ts";
import { checkAddresses } from "../network/check-addresses.ts";
import { noteReplacedTargets } from "../network/port-targets.ts";
import { holdTraffic } from "../network/traffic.ts";
import { podIdentity } from "../objects/pod-identity.ts";
import { checkQuotas } from "../quota.ts";
import { findOutrunDatabase } from "../releases/database-revision.ts";
import { keepOrphans } from "../releases/orphans.ts";
import { addRedeploys, findInterruptedMigration } from "../releases/redeploys.ts";
import { isReleased } from "../releases/release.ts";
import { startReruns } from "../reruns.ts";
import { sameValue } from "../same-value.ts";
import { carryOverReplicas } from "../scaling.ts";
import { withScalingRule } from "../scheduling/scaling-rules.ts";
import { recordStopOrder } from "../scheduling/stop-order.ts";
import { recordStop } from "../stored-reasons.ts";
import type { Task } from "../task.ts";
import { tasksByService, tasksOf } from "../task-indexes.ts";
import { writtenStorage } from "../volumes/storage-mounts.ts";
import { withFormerUses, withoutInheritedUses } from "../volumes/storage-uses.ts";
import { dueAfterChange, needsNewRun, runsAfterChange } from "./apply-jobs.ts";
import { addRevision, markOutgoingRevision } from "./apply-rollback.ts";
import { scaleManually } from "./apply-scaling.ts";
import { checkExpectedVersion } from "./expected-versions.ts";

export function putServices(
  state: ClusterState,
  command: CommandOf<"put_services">,
  owner?: { readonly uid: string },
): ApplyResult {
  const { specs, nowMs, expected, onlyNew = false, remove } = command;
  const foreign = specs.map((spec) => checkOwner(state, spec, owner?.uid)).find(Boolean);
  if (foreign !== undefined) return rejected(state, "conflict", foreign);
  const existing = specs.map(serviceKeyOf).find((key) => state.services.has(key));
  if (onlyNew && existing !== undefined) {
    const message = `Service ${existing} already exists. Choose another name, or remove it: skein rm ${existing}`;
    return rejected(state, "conflict", message);
  }
  const hasReleases = owner === undefined;
  const migration = hasReleases ? findInterruptedMigration(state, command) : undefined;
  if (migration !== undefined) {
    const message = `This deploy would stop the migration ${migration}, which is running. Deploy again when it has ended, or cancel it: skein rm ${migration}`;
    return rejected(state, "conflict", message, {
      reason: "migration_running",
      details: { service: migration },
    });
  }
  const database = findOutrunDatabase(state, command);
  if (database !== undefined) {
    const message = `The database ${database} has begun its update in the meantime. Run the rollback again.`;
    return rejected(state, "conflict", message);
  }
  const removal = remove
    ? removeServices(state, {
        kind: "remove_services",
        services: remove,
        ...(expected && { expected }),
      })
    : accepted(state);
  if (removal.outcome.kind === "rejected") return removal;
  const draft = editMap(removal.state.services);
  const allocated = allocatePorts(specs, removal.state);
  for (const spec of allocated) {
    const key = serviceKeyOf(spec);
    const before = draft.get(key);
    const next = applySpec(before, spec, { state, nowMs });
    const changed = next === before ? undefined : checkExpectedVersion(state, key, expected);
    if (changed !== undefined) return rejected(state, "conflict", changed);
    draft.set(key, next);
  }
  const put = markFinished(state, draft.finish(), command.finished ?? []);
  const services = hasReleases ? addRedeploys(state, put, command) : put;
  const unavailable = checkPortsAllocated(allocated);
  if (unavailable !== undefined) return rejected(state, "port_taken", unavailable);
  const conflict = checkAddresses(state, services, allocated);
  if (conflict !== undefined) return rejected(state, "port_taken", conflict.message, conflict);
  const refusal = checkQuotas(state, services);
  if (refusal !== undefined) return rejected(state, "quota_exceeded", refusal);
  // The checks above are of the project as the release leaves it.
  const orphans = (remove ?? [])
    .flatMap((key) => (services.has(key) ? [] : (state.services.get(key) ?? [])))
    .filter(({ spec }) => hasReleases && !onlyNew && isReleased(spec));
  const next = withoutInheritedUses(removal.state, allocated);
  if (orphans.length === 0) return accepted(startReruns({ ...next, services }, command));
  const kept = keepOrphans(state, services, { specs: allocated, orphans, nowMs });
  return accepted(
    startReruns(withoutServices({ ...next, tasks: state.tasks, services: kept }, []), command),
  );
}

/** A service that an API object owns is replaced only through that object, and no other is. */
function checkOwner(state: ClusterState, spec: ServiceSpec, uid: string | undefined) {
  const key = serviceKeyOf(spec);
  const other = [state.services.get(key)?.spec ?? spec, spec].find(
    (each) => each.owner?.uid !== uid,
  );
  if (other === undefined) return undefined;
  return other.owner === undefined
    ? `Service ${key} was not created from a Kubernetes manifest. Choose another name, or remove it: skein rm ${key}`
    : `Service ${key} belongs to the ${other.owner.kind} ${other.owner.name}. Change that object's manifest, or choose another name.`;
}

/** Returns the service after a spec is submitted, with a new revision if it needs one. */
export function applySpec(
  before: Service | undefined,
  submitted: ServiceSpec,
  { state, nowMs }: { readonly state: ClusterState; readonly nowMs: number },
): Service {
  const spec = submitted.owner ? withScalingRule(state, submitted) : submitted;
  const { index } = state;
  if (before === undefined) {
    return {
      spec,
      revision: 1,
      version: index,
      createdAtMs: nowMs,
      updatedAtMs: nowMs,
      rollout: "normal",
      templates: new Map([[1, spec.template]]),
      revisions: [{ revision: 1, index, atMs: nowMs, cause: "submitted" }],
      ...dueAfterChange(undefined, spec, nowMs),
      ...(spec.update.pods?.isPaused && { pausedAtRevision: 0 }),
    };
  }
  // Deploying the same spec again must change nothing, not even the version.
  if (sameValue(before.spec, spec) && !(spec.owner && before.scaling)) return before;
  const { pausedAtRevision = before.revision, ...unpaused } = before;
  const edited = {
    ...unpaused,
    ...(spec.update.pods?.isPaused && { pausedAtRevision }),
    spec,
    version: index,
    updatedAtMs: nowMs,
    ...dueAfterChange(before, spec, nowMs),
    ...runsAfterChange(before, spec, nowMs),
  };
  // An object's replica count is read from its service, so its spec has the count to continue from.
  const { scaling: _decision, ...rescaled } = edited;
  const changed = spec.owner ? rescaled : carryOverReplicas(before, edited);
  if (sameValue(before.spec.template, spec.template) && !needsNewRun(before, spec)) {
    return holdTraffic(before, changed);
  }
  const targets = noteReplacedTargets(before.spec, spec);
  const record = { index, atMs: nowMs, cause: "submitted", ...targets } as const;
  const { revisions } = markOutgoingRevision(state, before);
  const withHistory = { ...changed, ...(revisions && { revisions }) };
  return { ...addRevision(withHistory, spec.template, record), rollout: "normal" };
}

export function scaleService(
  state: ClusterState,
  command: CommandOf<"scale_service">,
): ApplyResult {
  const service = state.services.get(command.service);
  if (service === undefined)
    return rejected(state, "not_found", `Service ${command.service} not found. See: skein ls`);
  if (service.spec.mode.kind !== "replicated" || service.spec.owner?.kind === "Pod") {
    return rejected(state, "invalid", command.service + describeUnscalable(service.spec));
  }
  const { autoscale, owner } = service.spec;
  if (autoscale && !owner) return scaleManually(state, command, { service, autoscale });
  const { isStopped: _before, ...rest } = service.spec;
  const spec: ServiceSpec = {
    ...rest,
    mode: { kind: "replicated", replicas: command.replicas },
  };
  const next = applySpec(service, spec, { state, nowMs: command.nowMs });
  const changed =
    next === service ? undefined : checkExpectedVersion(state, command.service, command.expected);
  if (changed !== undefined) return rejected(state, "conflict", changed);
  const services = withEntry(state.services, command.service, next);
  const refusal = checkQuotas(state, services);
  if (refusal !== undefined) return rejected(state, "quota_exceeded", refusal);
  return accepted({ ...state, services });
}

function describeUnscalable({ mode: { kind }, owner }: ServiceSpec): string {
  if (owner?.kind === "Pod") return " is a single Pod and cannot be scaled. Use a Deployment.";
  if (owner && kind === "replicated-job")
    return " is a job and cannot be scaled. Change `parallelism` in its manifest instead.";
  return kind === "replicated-job"
    ? " is a job and cannot be scaled. Change `deploy.replicas` in its Compose file instead."
    : ` cannot be scaled: it runs one task on every node (mode ${kind}).`;
}

export function removeServices(
  state: ClusterState,
  command: CommandOf<"remove_services">,
): ApplyResult {
  const missing = command.services.find(
    (key) => !state.services.has(key) && !isExpiredJob(state, key),
  );
  // A command with expected versions may arrive late. If the service is already gone, it succeeds.
  if (missing !== undefined && command.expected === undefined) {
    return rejected(state, "not_found", `Service ${missing} not found. See: skein ls`);
  }
  for (const key of command.services) {
    const changed = state.services.has(key)
      ? checkExpectedVersion(state, key, command.expected)
      : undefined;
    if (changed !== undefined) return rejected(state, "conflict", changed);
  }
  return accepted(withoutServices(state, command.services));
}

/** Removes services from the state and stops their tasks. */
export function withoutServices(state: ClusterState, keys: readonly ServiceKey[]): ClusterState {
  const services = editMap(state.services);
  for (const key of keys) services.delete(key);
  const tasks = editMap(state.tasks);
  const orphans = [...tasksByService(state)].flatMap(([key, own]) =>
    services.has(key) ? [] : own,
  );
  // Every release stores this wording here, which differs from the scheduler's.
  const stop = {
    ...recordStop({ code: "service_removed" }),
    reason: "the service was removed",
  };
  for (const task of orphans) {
    const stoppedTask = markStopped(task, state.index, stop);
    const storage = writtenStorage(state, task);
    const held = { ...taskResources(state, task), ...(storage.length > 0 && { storage }) };
    const pod = podIdentity(state, task);
    const podSource = findPodSource(state, task);
    const orphan = { ...stoppedTask, held, ...(pod && { pod }), ...(podSource && { podSource }) };
    const stopsBefore = recordStopOrder(state, task);
    tasks.set(task.id, { ...orphan, ...(stopsBefore && { stopsBefore }) });
  }
  return { ...withFormerUses(state, keys), services: services.finish(), tasks: tasks.finish() };
}

/** For all tasks of a service together, since a snapshot repeats the text for each. */
const maxPodSourcesLength = 2 ** 20;

/** The document that a terminating pod goes on showing. */
function findPodSource(state: ClusterState, task: Task): string | undefined {
  if (task.held !== undefined) return undefined;
  const source = templateOf(state, task)?.sandbox?.source;
  const copies = tasksOf(state, task.service).length;
  return source && source.length * copies <= maxPodSourcesLength ? source : undefined;
}
