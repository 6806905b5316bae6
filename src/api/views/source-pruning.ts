// Decides when a resource that has left a source's repository is pruned.

import type { TaskTemplate } from "../../model/spec/index.ts";
import { frontendAsUser, routeAsUser, serviceAsUser } from "../../model/state/admission/owners.ts";
import { classifyDrift } from "../../model/state/automation/source-drift.ts";
import {
  dataKinds,
  findLive,
  type LiveResource,
} from "../../model/state/automation/source-fingerprints.ts";
import { grantOfSource, namespaceOfSource } from "../../model/state/automation/source-grant.ts";
import {
  type InventoryEntry,
  toObjectName,
} from "../../model/state/automation/source-inventory.ts";
import {
  hasFailedToSync,
  isAboutToSync,
  listOverlappingSources,
} from "../../model/state/automation/source-overlap.ts";
import type { Source } from "../../model/state/automation/source-phase.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import {
  hasRecord,
  type ObjectName,
  objectKey,
  objectsInNamespace,
} from "../../model/state/objects/stored-object.ts";
import { isRunningMigration } from "../../model/state/releases/redeploys.ts";
import { findMembership } from "../../model/state/releases/release.ts";
import { pullSecretsOf, setsReadBy } from "../../model/state/secrets/value-sets.ts";
import type { ClusterFacts } from "./service-views.ts";
import { findRolloutOutcome } from "./source-rollout.ts";

export type PendingPrune = {
  readonly entry: InventoryEntry;
  /**
   * - `protected`: it holds data, or a directive exempts it.
   * - `referenced`: a retained revision cannot start without it.
   * - `awaits_rollout`: what serves now, or after a rollback, may still need it.
   * - `awaits_source`: another source may take it over with this commit.
   * - `awaits_repair`: such a source has failed at this commit.
   */
  readonly state:
    | "protected"
    | "referenced"
    | "awaits_rollout"
    | "awaits_source"
    | "awaits_repair"
    | "due";
  /** With `awaits_repair`. */
  readonly failedSource?: string;
};

/** As of the last sync. After a failed one, the marks in the inventory do not count. */
export function listPendingPrunes(facts: ClusterFacts, source: Source): readonly PendingPrune[] {
  const { synced, inventory, failure } = source.status ?? {};
  if (!source.spec.prunes || !synced || !inventory || failure) return [];
  return planPruning(facts, source, inventory.resources, synced.commit);
}

export function planPruning(
  facts: ClusterFacts,
  source: Source,
  entries: readonly InventoryEntry[],
  commit: string,
): readonly PendingPrune[] {
  const { state } = facts;
  const namespace = namespaceOfSource(source);
  const removed = entries.filter(
    (entry) => entry.isRemoved && classifyDrift(entry, findLive(state, namespace, entry)),
  );
  if (removed.length === 0) return [];
  const namespaces = new Set(entries.map((entry) => entry.namespace ?? namespace));
  const referenced = new Set(
    [...namespaces].flatMap((name) => listReferences(state, name)).map(objectKey),
  );
  const isRolledOut = entries.every((entry) => hasRolledOut(facts, namespace, entry));
  const others = listOverlappingSources(state, source.name);
  const mayMove = others.some((other) => isAboutToSync(other, source, commit));
  const failed = others.filter((other) => hasFailedToSync(other, source, commit));
  const classify = (entry: InventoryEntry): PendingPrune["state"] => {
    if (dataKinds.includes(entry.kind) || entry.applied?.isKept) return "protected";
    if (referenced.has(objectKey(toObjectName(entry, namespace)))) return "referenced";
    if (!isRolledOut) return "awaits_rollout";
    return mayMove ? "awaits_source" : "due";
  };
  return removed.map((entry): PendingPrune => {
    const pending = { entry, state: classify(entry) };
    if (pending.state !== "due") return pending;
    const awaited = failed.find((other) => awaitsRepair(state, namespace, entry, other));
    return awaited ? { entry, state: "awaits_repair", failedSource: awaited.name } : pending;
  });
}

function awaitsRepair(
  state: ClusterState,
  namespace: string,
  entry: InventoryEntry,
  failed: Source,
): boolean {
  const granted = grantOfSource(failed).namespaces;
  if (granted && !granted.includes(toObjectName(entry, namespace).namespace)) return false;
  if (failed.status?.failure?.isPermanent) return true;
  // The API may have refused the other source because of this very host name or port.
  const live = findLive(state, namespace, entry);
  return live !== undefined && !holdsAddress(live);
}

function holdsAddress({ object, service }: LiveResource): boolean {
  const uses = service ? [...serviceAsUser(service.spec).uses] : [];
  if (object && hasRecord(object, "route")) uses.push(...routeAsUser(object).uses);
  if (object && hasRecord(object, "frontend")) uses.push(...frontendAsUser(object).uses);
  return uses.some(({ kind }) => kind === "host" || kind === "port");
}

function hasRolledOut(facts: ClusterFacts, namespace: string, entry: InventoryEntry): boolean {
  const live = findLive(facts.state, namespace, entry);
  if (live?.service === undefined) return true;
  if (isRunningMigration(facts.state, live.service)) return false;
  // Its release removes it. One that has failed never does, and must not hold up the next commit.
  const { spec } = live.service;
  const release = findMembership(facts.state, serviceKeyOf(spec))?.release;
  if (spec.awaitsRemoval && release?.outcome === "active") return false;
  if (entry.isRemoved) return true;
  if (classifyDrift(entry, live) === "rolled_back") return false;
  return findRolloutOutcome(facts, live.service) === "succeeded";
}

/** What the retained revisions of a namespace's workloads refer to, whoever deployed them. */
function listReferences(state: ClusterState, namespace: string): readonly ObjectName[] {
  return [...objectsInNamespace(state, namespace).values()]
    .flatMap(({ service }) => (service && state.services.get(service)) ?? [])
    .flatMap(({ templates }) => [...templates.values()])
    .flatMap((template) => listInputs(state, namespace, template));
}

function listInputs(state: ClusterState, namespace: string, template: TaskTemplate): ObjectName[] {
  const account = template.sandbox?.serviceAccount;
  const priorityClass = template.sandbox?.scheduling?.priorityClass;
  return [
    ...setsReadBy(namespace, template),
    ...pullSecretsOf(state, namespace, template),
    ...(account ? [{ kind: "ServiceAccount", namespace, name: account }] : []),
    ...(priorityClass ? [{ kind: "PriorityClass", namespace: "", name: priorityClass }] : []),
  ];
}
