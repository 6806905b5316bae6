import { formatIsoTime } from "../../lib/format-time.ts";
import { findLive } from "../../model/state/automation/source-fingerprints.ts";
import { namespaceOfSource } from "../../model/state/automation/source-grant.ts";
import { formatResource } from "../../model/state/automation/source-inventory.ts";
import {
  driftOf,
  findRunningMigration,
  phaseOf,
  type Source,
} from "../../model/state/automation/source-phase.ts";
import type { SourceView } from "../contract/workloads/sources.ts";
import type { ClusterFacts } from "./service-views.ts";
import { listPendingPrunes } from "./source-pruning.ts";
import { sourceRolloutView } from "./source-rollout.ts";

/** Has no credentials, and no values of variables or charts. */
export function sourceView(facts: ClusterFacts, source: Source): SourceView {
  const { state } = facts;
  const { name, spec, status = {} } = source;
  const namespace = namespaceOfSource(source);
  const { synced, attempt, inventory, history = [] } = status;
  const failure = status.pollFailure ?? status.failure;
  const services = (inventory?.resources ?? [])
    .filter(({ isRemoved, applied }) => !isRemoved && !applied?.isTransient)
    .flatMap((entry) => findLive(state, namespace, entry)?.service?.spec ?? [])
    .map((service) => ({ namespace: service.namespace, name: service.name }));
  const pruning = listPendingPrunes(facts, source).map((pending) => ({
    resource: formatResource(pending.entry),
    state: pending.state,
    ...(pending.failedSource && { failedSource: pending.failedSource }),
  }));
  const keptOnPurpose = new Set(pruning.map(({ resource }) => resource));
  return {
    name,
    namespace,
    allowedNamespaces: spec.allowedNamespaces ?? [],
    allowsCluster: spec.allowsCluster ?? false,
    ageRecipients: spec.ageRecipients ?? [],
    release: spec.release,
    chartHosts: spec.chartHosts ?? [],
    webhookHost: spec.webhookHost,
    url: spec.url,
    ref: spec.ref,
    path: spec.path,
    files: spec.files ?? [],
    profiles: spec.profiles ?? [],
    variables: Object.keys(spec.variables ?? {}),
    intervalMs: spec.intervalMs,
    prunes: spec.prunes,
    selfHeals: spec.selfHeals,
    allowsBuilds: spec.allowsBuilds ?? false,
    phase: phaseOf(state, source),
    synced: synced
      ? { commit: synced.commit, subject: synced.subject, at: formatIsoTime(synced.atMs) }
      : null,
    attemptedCommit: attempt?.commit ?? null,
    awaitedMigration: attempt && !failure ? findRunningMigration(state, source) : undefined,
    error: failure ? { message: failure.message, since: formatIsoTime(failure.sinceMs) } : null,
    warnings: (synced?.warnings ?? []).map((message) => ({ message })),
    services: services.flatMap((service) => (service.namespace === namespace ? service.name : [])),
    otherServices: services.filter((service) => service.namespace !== namespace),
    rollout: sourceRolloutView(facts, namespace, inventory),
    drift: driftOf(state, source).filter(({ resource }) => !keptOnPurpose.has(resource)),
    pruning,
    history: history.map(({ atMs, ...entry }) => ({ ...entry, at: formatIsoTime(atMs) })),
  };
}
