// Keeps the rollback of a project from putting a database back on an image older than its data.

import type { ServiceKey } from "../../../lib/index.ts";
import { isDatabase } from "../../spec/database.ts";
import { compareFileFormats } from "../../spec/database-server.ts";
import { isJobMode } from "../../spec/service-queries.ts";
import type { ServiceSpec } from "../../spec/service-spec.ts";
import type { CommandOf } from "../apply-result.ts";
import { type ClusterState, type Service, serviceKeyOf } from "../cluster-state.ts";
import { markOutgoingRevision } from "../fsm/apply-rollback.ts";
import { imagesOf } from "../image-prefetch.ts";
import { sameValue } from "../same-value.ts";
import { desiredReplicas } from "../scaling.ts";
import { tasksOf } from "../task-indexes.ts";
import { findMembership } from "./release.ts";

/** Whether a failed release leaves a service on an image that it has run. A job is only a client. */
export function keepsNewData({ mode, template, rollsBackDatabase }: ServiceSpec): boolean {
  return !isJobMode(mode) && !rollsBackDatabase && isDatabase(template);
}

/**
 * The revision to which a failed `revision` goes back. That is `previous`, unless a database has run
 * another image in between, even one that then failed or was superseded.
 */
export function findRevertTarget(service: Service, revision: number, previous: number): number {
  const { spec, templates } = service;
  const wanted = templates.get(previous);
  const last = findLastRunBefore(service, revision) ?? previous;
  if (!keepsNewData(spec) || wanted === undefined || last <= previous) return previous;
  const template = templates.get(last);
  if (template === undefined) return revision;
  return imagesOf(template).isSubsetOf(imagesOf(wanted)) ? previous : last;
}

function findLastRunBefore({ revisions = [] }: Service, revision: number): number | undefined {
  return revisions.findLast((each) => each.revision < revision && !each.hasNotRun)?.revision;
}

/**
 * The revision on which a database must stay, because it has run an image that `target` lacks.
 * Undefined if the service may return to `target`.
 */
export function findDatabaseRevision(
  state: ClusterState,
  service: Service,
  target: number,
): number | undefined {
  const { spec, templates, revision } = service;
  const wanted = templates.get(target);
  if (wanted === undefined || isJobMode(spec.mode) || !isDatabase(spec.template)) return undefined;
  if (sameValue(wanted, spec.template)) return undefined;
  const before = findLastRunBefore(service, revision);
  const last = before === undefined || mayHaveBegun(state, service) ? revision : before;
  const template = templates.get(last);
  if (template === undefined) return revision;
  // An older version has converted no files, and was most likely refused.
  const isOlder =
    compareFileFormats({ image: template.image }, { image: wanted.image }) === "older";
  return isOlder || imagesOf(template).isSubsetOf(imagesOf(wanted)) ? undefined : last;
}

/** Any task counts, since the replicated state does not say whether its container has started. */
function mayHaveBegun(state: ClusterState, service: Service): boolean {
  const { spec, templates } = service;
  const key = serviceKeyOf(spec);
  const tasks = tasksOf(state, key);
  if (tasks.some(({ revision }) => sameValue(templates.get(revision), spec.template))) return true;
  // The tasks that failed may have been pruned.
  if (service.revisions?.at(-1)?.hasFailed) return !hasStoppedNoTask(state, service);
  // Between the stop of its old task and the start of the new one, only the release knows.
  const member = findMembership(state, key)?.member;
  if (member?.revision === service.revision && !member.isDone && !spec.isStopped) return false;
  return !markOutgoingRevision(state, service).revisions?.at(-1)?.hasNotRun;
}

/** Whether every replica still has its task from before the newest revision, as after a refusal. */
function hasStoppedNoTask(state: ClusterState, service: Service): boolean {
  const { spec, revisions } = service;
  // Only then does a new task never run beside an old one.
  if (spec.update.order !== "stop-first" || spec.mode.kind !== "replicated") return false;
  const deployedAtIndex = revisions?.at(-1)?.index ?? 0;
  const kept = tasksOf(state, serviceKeyOf(spec)).filter(
    ({ desired, createdAtIndex = 0 }) => desired === "running" && createdAtIndex < deployedAtIndex,
  );
  return new Set(kept.map(({ slot }) => slot)).size >= Math.max(1, desiredReplicas(service));
}

/** Finds a database that has begun its update since the rollback was planned, which keeps its version. */
export function findOutrunDatabase(
  state: ClusterState,
  { specs, release }: CommandOf<"put_services">,
): ServiceKey | undefined {
  // Its restore has kept the databases stopped, and has given them the older data.
  if (release?.restore !== undefined) return undefined;
  const outrun = specs.find((spec) => {
    const service = state.services.get(serviceKeyOf(spec));
    const target = release?.revisions?.[spec.name];
    return service && target && findDatabaseRevision(state, service, target) !== undefined;
  });
  return outrun && serviceKeyOf(outrun);
}
