// The revisions that a deploy adds although a template is unchanged: restarts and reruns.

import { type ServiceKey, serviceKey } from "../../../lib/index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import { awaitedJobsOf, runsOncePerRevision } from "../../spec/service-queries.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { CommandOf } from "../apply-result.ts";
import {
  type ClusterState,
  type RevisionRecord,
  type Service,
  serviceKeyOf,
} from "../cluster-state.ts";
import { addRevision, markOutgoingRevision } from "../fsm/apply-rollback.ts";
import {
  findDeployedRevision,
  findHooks,
  findRequiredJobRevision,
  hasNeverSucceeded,
  hasSucceededSince,
  isMigration,
  isWithheld,
  listWaitingServices,
} from "../migrations.ts";
import { sameValue } from "../same-value.ts";
import { tasksOf } from "../task-indexes.ts";
import { releasesOf } from "./release.ts";

type Services = ClusterState["services"];
type Put = CommandOf<"put_services">;

/** Adds the restarts and reruns of a deploy to the services as its specs leave them. */
export function addRedeploys(before: ClusterState, after: Services, command: Put): Services {
  if (command.release?.source !== undefined) return markRestored(before, after, command);
  const { specs, restart = [], rerun = [], remove = [], finished = [], nowMs } = command;
  const services = editMap(after);
  const isRevised = (key: ServiceKey) =>
    before.services.get(key)?.revision !== services.get(key)?.revision;
  const redeploy = (key: ServiceKey, origin: Pick<RevisionRecord, "cause" | "isRerun">) => {
    const service = services.get(key);
    if (service === undefined || isRevised(key) || service.spec.isStopped) return;
    const record = { index: before.index, atMs: nowMs, ...origin };
    const next = addRevision(markOutgoingRevision(before, service), service.spec.template, record);
    services.set(key, { ...next, updatedAtMs: nowMs, rollout: "normal" });
  };
  const submitted = new Set(specs.map(serviceKeyOf));
  for (const key of restart) if (submitted.has(key)) redeploy(key, { cause: "restart" });
  for (const key of listOwedRuns(before, specs)) redeploy(key, { cause: "submitted" });
  // As in Compose, the hooks of a service run again when a deploy replaces its containers.
  const restored = new Set(finished.map(serviceKeyOf));
  for (const spec of specs.filter((each) => isRevised(serviceKeyOf(each)))) {
    const hooks = findHooks(after, spec).map((hook) => serviceKeyOf(hook.spec));
    for (const key of hooks) if (!restored.has(key)) redeploy(key, { cause: "submitted" });
  }
  // A migration is a member of the release, if there is one, so that its failure undoes that.
  const isChanged = (key: ServiceKey) => services.get(key)?.version === before.index;
  if (remove.length > 0 || submitted.values().some(isChanged)) {
    for (const key of rerun) {
      const spec = services.get(key)?.spec;
      if (spec && runsOncePerRevision(spec)) redeploy(key, { cause: "submitted", isRerun: true });
    }
  }
  return services.finish();
}

/**
 * The jobs that a deploy of these specs runs although they are unchanged, as `docker compose up`
 * does: a migration that has failed, and a job that a failed release kept from running. The cluster
 * never repeats them by itself.
 */
export function listOwedRuns(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): readonly ServiceKey[] {
  const submitted = new Map(specs.map((spec) => [serviceKeyOf(spec), spec]));
  const keys = new Set(submitted.keys());
  for (const [key, spec] of submitted) {
    if (sameValue(state.services.get(key)?.spec.template, spec.template)) continue;
    for (const job of awaitedJobsOf(spec)) keys.add(serviceKey(spec.namespace, job));
  }
  return [...keys].filter((key) => {
    const job = state.services.get(key);
    if (job === undefined || !runsOncePerRevision(submitted.get(key) ?? job.spec)) return false;
    if (isWithheld(job)) return hasNeverSucceeded(job) || holdsBack(state, job, submitted);
    const run = job.runs?.findLast(({ revision }) => revision === job.revision);
    return run?.state === "failed" && isMigration(job.spec, state);
  });
}

/** Whether a service waits for the version of a job that went back, so that only a run ends that. */
function holdsBack(state: ClusterState, job: Service, submitted: ReadonlyMap<ServiceKey, unknown>) {
  const restored = findDeployedRevision(job, job.revision);
  return listWaitingServices(state.services, job).some((service) => {
    const isToRun = !service.spec.isStopped || submitted.has(serviceKeyOf(service.spec));
    const required = findRequiredJobRevision(service, job) ?? 0;
    return isToRun && required > restored && !hasSucceededSince(job, required);
  });
}

/**
 * Records the new revisions of a project's rollback as rollbacks. No job runs for them. A job whose
 * template stays gets one too, or the run that it still owes would start later.
 */
function markRestored(before: ClusterState, after: Services, command: Put): Services {
  const { specs, release, nowMs } = command;
  const { index } = before;
  const services = editMap(after);
  for (const spec of specs) {
    const key = serviceKeyOf(spec);
    let service = services.get(key);
    // A service that returns from its removal has no earlier revision.
    if (service === undefined || !before.services.has(key)) continue;
    const skipsRun = runsOncePerRevision(spec) && ({ skipsRun: true } as const);
    if (skipsRun && service.revision === before.services.get(key)?.revision) {
      const record = { index, atMs: nowMs, cause: "rollback" } as const;
      const next = addRevision(markOutgoingRevision(before, service), spec.template, record);
      service = { ...next, updatedAtMs: nowMs };
    }
    const record = service.revisions?.at(-1);
    if (!service.revisions || record?.index !== index) continue;
    const source = release?.revisions?.[spec.name];
    const rollback = before.services.get(key)?.spec.rollback;
    const revisions = service.revisions.with(-1, {
      ...record,
      cause: "rollback",
      ...(source && { source }),
      ...(rollback && !sameValue(rollback, spec.rollback) && { rollback }),
      ...skipsRun,
    });
    services.set(key, { ...service, revisions });
  }
  return services.finish();
}

/** Finds a running migration that a deploy would stop, because it removes the job or its mode. */
export function findInterruptedMigration(
  state: ClusterState,
  { specs, remove = [] }: Put,
): ServiceKey | undefined {
  const converted = specs.filter((spec) => !runsOncePerRevision(spec)).map(serviceKeyOf);
  return [...remove, ...converted].find((key) => {
    const job = state.services.get(key);
    return job !== undefined && isRunningMigration(state, job);
  });
}

/** A run stays a migration if a deploy has removed the last `depends_on` on it in the meantime. */
export function isRunningMigration(state: ClusterState, { spec }: Service): boolean {
  if (!runsOncePerRevision(spec)) return false;
  const wasAwaited = (number: number | undefined) =>
    releasesOf(state, spec.namespace).some(({ awaits = [] }) =>
      awaits.some(({ job, run }) => job === spec.name && run === number),
    );
  return tasksOf(state, serviceKeyOf(spec)).some(
    ({ desired, result, run }) =>
      desired === "running" && !result && (isMigration(spec, state) || wasAwaited(run)),
  );
}
