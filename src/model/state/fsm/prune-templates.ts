import type { ServiceKey } from "../../../lib/index.ts";
import { filterIndex } from "../../../lib/map-index.ts";
import { editMap } from "../../../lib/persistent-map.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { findMembership } from "../releases/release.ts";
import { tasksOf } from "../task-indexes.ts";
import { retainedRevisions } from "./apply-rollback.ts";

const servicesWithExpiredRevisions = filterIndex<ServiceKey, Service>(
  (service) => expiredRevisions(service).size > 0,
);

/** Keeps only the templates of rollback targets, existing tasks, active runs and active releases. */
export function pruneTemplates(state: ClusterState): ClusterState {
  const services = editMap(state.services);
  for (const [key, service] of servicesWithExpiredRevisions(state.services)) {
    const unused = expiredRevisions(service);
    for (const { revision } of tasksOf(state, key)) unused.delete(revision);
    const { release, member } = findMembership(state, key) ?? {};
    if (release?.outcome === "active" && member?.previous) unused.delete(member.previous);
    if (unused.size === 0) continue;
    const templates = new Map([...service.templates].filter(([revision]) => !unused.has(revision)));
    services.set(key, { ...service, templates });
  }
  return { ...state, services: services.finish() };
}

/** The revisions that only a task could still need. */
function expiredRevisions(service: Service): Set<number> {
  const expired = new Set(service.templates.keys());
  for (const revision of retainedRevisions(service)) expired.delete(revision);
  for (const { state, isDeleted, revision } of service.runs ?? [])
    if (service.spec.batch ? !isDeleted : state === "active") expired.delete(revision);
  return expired;
}
