// Rules for migrations: the jobs that a new version of a service waits for.
// See docs/design/scheduling.md#migrations.

import { type ServiceKey, serviceKey } from "../../lib/index.ts";
import { groupIndex } from "../../lib/map-index.ts";
import { isHookOf, oneOffOrigin, preparesCopies } from "../spec/one-off.ts";
import { hasStableNames } from "../spec/pods/pod-update.ts";
import { awaitedJobsOf, isJobMode, runsOncePerRevision } from "../spec/service-queries.ts";
import type { ServiceSpec } from "../spec/service-spec.ts";
import { atRevision } from "./at-revision.ts";
import { type ClusterState, type Service, serviceKeyOf } from "./cluster-state.ts";

/** `state` is read only if the spec alone cannot answer, because the scheduler tracks its reads. */
type StateSource = { readonly state: Pick<ClusterState, "services" | "rules"> };

const dependentsByJob = groupIndex(
  ({ spec }: Service) => awaitedJobsOf(spec).map((name) => serviceKey(spec.namespace, name)),
  (a, b) => (a.spec.name < b.spec.name ? -1 : 1),
);

/** Whether a service waits for a job to complete. A deploy never interrupts such a job. */
export function isMigration(spec: ServiceSpec, { services }: Pick<ClusterState, "services">) {
  return runsOncePerRevision(spec) && dependentsByJob(services).has(serviceKeyOf(spec));
}

/** Whether a job does not run for its current revision, with which its project went back. */
export function isWithheld({ revisions }: Service): boolean {
  return revisions?.at(-1)?.skipsRun === true;
}

/**
 * Whether a job's tasks must not be repeated, even if the cluster itself interrupts them. That
 * holds for a Kubernetes Job without retries, and for a job without retries that a service awaits.
 */
export function runsAtMostOnce(spec: ServiceSpec, source: StateSource): boolean {
  const { batch, mode, schedule } = spec;
  if (batch !== undefined) return batch.backoffLimit === 0;
  if (preparesCopies(spec)) return true;
  if (mode.kind !== "replicated-job" || mode.retries > 0 || schedule !== undefined) return false;
  return dependentsByJob(source.state.services).has(serviceKeyOf(spec));
}

/** The deployed `pre_start` and `x-pre_deploy` jobs that a spec waits for. */
export function findHooks(
  services: ReadonlyMap<ServiceKey, Service>,
  spec: ServiceSpec,
): readonly Service[] {
  return awaitedJobsOf(spec)
    .flatMap((name) => services.get(serviceKey(spec.namespace, name)) ?? [])
    .filter((job) => isHookOf(job.spec, spec));
}

const hooksByService = groupIndex(
  ({ spec }: Service) => (spec.hook ? [serviceKey(spec.namespace, oneOffOrigin(spec) ?? "")] : []),
  (a, b) => (a.spec.name < b.spec.name ? -1 : 1),
);

/** All hooks of a service, also those that only a release which went back had. */
export function listAllHooks(
  services: ClusterState["services"],
  key: ServiceKey,
): readonly Service[] {
  return hooksByService(services).get(key) ?? [];
}

/** Whether a job's task starts again when its node drains or shuts down. */
export function isRepeatableJob(spec: ServiceSpec, source: StateSource): boolean {
  return !hasStableNames(spec) && !runsAtMostOnce(spec, source);
}

/**
 * Returns the revision of `job` that was current when the template of `dependent` was deployed.
 * That template may rely on the job's work. Undefined if the template is older than the job's history.
 */
export function findRequiredJobRevision(dependent: Service, job: Service): number | undefined {
  const deployed = findDeployedRevision(dependent, dependent.revision);
  const deployedAtIndex = dependent.revisions?.find(({ revision }) => revision === deployed)?.index;
  if (deployedAtIndex === undefined) return undefined;
  const current = job.revisions?.findLast(({ index }) => index <= deployedAtIndex);
  return current && findDeployedRevision(job, current.revision);
}

/**
 * The spec of a migration that matches the version of the services that wait for it, even if only one
 * of the two was rolled back. For any other service, it is the present spec.
 */
export function findMatchingSpec(job: Service, dependents: readonly Service[]): ServiceSpec {
  if (!isJobMode(job.spec.mode) || job.spec.schedule !== undefined) return job.spec;
  const revisions = dependents.flatMap((each) => findRequiredJobRevision(each, job) ?? []);
  if (revisions.length === 0) return job.spec;
  const required = Math.max(...revisions);
  const deployed = findDeployedRevision(job, job.revision);
  // The older job would succeed, and let the new version start on the old schema.
  const isOlder = deployed < required;
  // The failed job of an abandoned update would keep the old version from starting.
  const isAbandoned = dependents.every(isRolledBack) && !hasSucceededSince(job, deployed);
  // Many migration tools refuse a schema that is newer than their own.
  const last = job.runs?.findLast(({ state }) => state === "succeeded")?.revision;
  if (isWithheld(job) && last !== undefined && findDeployedRevision(job, last) >= required)
    return atRevision(job, last).spec;
  return isOlder || isAbandoned ? atRevision(job, required).spec : job.spec;
}

/** The long-running services that wait for a job, directly or through other jobs. */
export function listWaitingServices(
  services: ClusterState["services"],
  job: Service,
): readonly Service[] {
  const found = new Set([job]);
  // The loop also visits the entries that it adds.
  for (const { spec } of found) {
    if (!isJobMode(spec.mode)) continue;
    for (const each of dependentsByJob(services).get(serviceKeyOf(spec)) ?? []) found.add(each);
  }
  return [...found].filter(({ spec }) => !isJobMode(spec.mode));
}

/** Whether a service has an older template than the last one that was deployed. */
export function isRolledBack(service: Service): boolean {
  const last = service.revisions?.findLast(({ cause }) => cause === "submitted");
  return last !== undefined && findDeployedRevision(service, service.revision) < last.revision;
}

/** Whether a job has succeeded with the template of `revision`, or with one deployed later. */
export function hasSucceededSince(job: Service, revision: number): boolean {
  return (job.runs ?? []).some(
    (run) => run.state === "succeeded" && findDeployedRevision(job, run.revision) >= revision,
  );
}

/** For a job that is withheld. */
export function hasNeverSucceeded(job: Service): boolean {
  // A release goes back only to a revision that has run, whose runs may have left the history.
  if (job.revisions?.at(-1)?.source !== undefined) return false;
  return !hasSucceededSince(job, findDeployedRevision(job, job.revision));
}

/** Follows rollbacks and restarts back to the revision with which a user deployed a template. */
export function findDeployedRevision({ revisions = [] }: Service, revision: number): number {
  let found = revision;
  for (const record of revisions.toReversed()) {
    if (record.revision !== found || record.cause === "submitted") continue;
    // Such a rollback has restored a removed service of this name, whose revisions are gone.
    if (record.cause === "rollback" && record.source === undefined && !record.skipsRun) continue;
    // A restart has no source: it repeats the revision before it.
    found = record.source ?? record.revision - 1;
  }
  return found;
}
