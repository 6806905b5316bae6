// Keeps claims and persistent volumes in step with each other, their services and their data.

import { diffMaps } from "../../../lib/persistent-map.ts";
import { deriveUuid } from "../../../lib/text-hash.ts";
import { isSharedVolume } from "../../spec/index.ts";
import { type ApplyResult, accepted, type CommandOf, rejected } from "../apply-result.ts";
import { bindClaims, discardVolume } from "../claims/bind-claims.ts";
import { slotClaimName } from "../claims/claim-mounts.ts";
import {
  awaitsErasure,
  claimKind,
  findClaim,
  findPersistentVolume,
  isProvisional,
  maxClaimsPerSet,
  oldestFirst,
  type PersistentVolume,
} from "../claims/claims.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import { isReserveUsedUp } from "../limits/check-state-size.ts";
import { withObject } from "../objects/edit-objects.ts";
import {
  findNamespaceObject,
  findObject,
  type ObjectWith,
  recordsOf,
} from "../objects/stored-object.ts";
import { desiredReplicas } from "../scaling.ts";
import { tasksOf } from "../task-indexes.ts";
import type { Command } from "./command.ts";
import { collectGarbage, markDeleted } from "./delete-objects.ts";

type ClaimSet = ObjectWith<"claim-set">;

export function markVolume(state: ClusterState, command: CommandOf<"mark_volume">): ApplyResult {
  const volume = findPersistentVolume(state, command.name);
  if (volume?.uid !== command.uid)
    return rejected(state, "stale", `the volume ${command.name} was replaced`);
  if (command.event === "erased")
    return accepted(awaitsErasure(volume) ? discardVolume(state, volume) : state);
  return accepted(
    withObject(state, { ...volume, record: { usedOn: command.nodeId, ...volume.record } }),
  );
}

/** Runs after every command. */
export function reconcileClaims(
  before: ClusterState,
  command: Command,
  applied: ApplyResult,
): ApplyResult {
  let { state } = applied;
  if (applied.outcome.kind === "rejected" || state.objects === undefined) return applied;
  for (const set of findAffectedSets(before, state)) {
    const nowMs = ("nowMs" in command && command.nowMs) || set.createdAtMs;
    state = createSlotClaims(deleteSlotClaims(before, state, set, nowMs), set, nowMs);
  }
  const hasChanged = (type: "claim" | "volume" | "storage-class") =>
    diffMaps(recordsOf(before, type), recordsOf(state, type)).length > 0;
  if (hasChanged("volume") || before.storage !== state.storage) {
    const spent = [...recordsOf(state, "volume").values()].filter((each) => isSpent(state, each));
    state = spent.reduce(discardVolume, state);
  }
  if (hasChanged("claim") || hasChanged("volume") || hasChanged("storage-class"))
    state = bindClaims(state);
  return { ...applied, state };
}

/** Whether a released volume has no data left to retain or to erase. */
function isSpent(state: ClusterState, volume: PersistentVolume): boolean {
  const { isReleased, provisioner, mount } = volume.record;
  if (!isReleased || provisioner === undefined) return false;
  return isSharedVolume(mount)
    ? isProvisional(state, volume)
    : !state.storage?.get(mount.source)?.locations.length;
}

/** The sets, removed ones included, that changed or whose tasks or namespace's claims did. */
function findAffectedSets(before: ClusterState, state: ClusterState): readonly ClaimSet[] {
  const sets = recordsOf(state, "claim-set");
  const changed = diffMaps(recordsOf(before, "claim-set"), sets).flatMap(
    (each) => each.after ?? each.before ?? [],
  );
  if (sets.size === 0) return changed.sort(oldestFirst);
  const services = new Set(
    diffMaps(before.tasks, state.tasks).flatMap((each) => each.before?.service ?? []),
  );
  const namespaces = new Set(
    diffMaps(recordsOf(before, "claim"), recordsOf(state, "claim")).map(
      (each) => each.before?.namespace,
    ),
  );
  const others = sets
    .values()
    .filter(
      ({ service, namespace }) => namespaces.has(namespace) || (service && services.has(service)),
    );
  return [...new Set([...changed, ...others])].sort(oldestFirst);
}

/** The claims of a set's desired slots and running tasks, with the template of each. */
function neededClaims(state: ClusterState, { service: key, record }: ClaimSet) {
  const service = key && state.services.get(key);
  if (!key || !service) return new Map<string, never>();
  const { template } = service.spec;
  const length = Math.min(
    desiredReplicas(service),
    maxClaimsPerSet / (record.templates.length || 1),
  );
  const replicas = [
    ...Array.from({ length }, (_, i) => ({ template, slot: i + 1 })),
    ...tasksOf(state, key)
      .filter(({ desired }) => desired === "running")
      .map((task) => ({ template: templateOf(state, task) ?? template, slot: task.slot })),
  ];
  return new Map(
    replicas.flatMap(({ template, slot }) =>
      record.templates.map((each) => [slotClaimName(each.name, template, slot), each] as const),
    ),
  );
}

function createSlotClaims(state: ClusterState, set: ClaimSet, nowMs: number): ClusterState {
  const { namespace } = set;
  if (findNamespaceObject(state, namespace)?.deletedAtMs !== undefined) return state;
  let next = state;
  for (const [name, { labels, body, record }] of neededClaims(state, set)) {
    if (findClaim(next, namespace, name) !== undefined || isReserveUsedUp(next, namespace))
      continue;
    next = withObject(next, {
      kind: claimKind,
      namespace,
      name,
      uid: deriveUuid(`${state.clusterId}/${state.index}/${set.uid}/${name}`),
      version: state.index,
      generation: 0,
      createdAtMs: nowMs,
      labels,
      owners: [],
      hasFinalizers: false,
      body,
      record,
    });
  }
  return next;
}

/** Applies the retention policy to the claims that this command has made unneeded. */
function deleteSlotClaims(before: ClusterState, state: ClusterState, set: ClaimSet, nowMs: number) {
  const { namespace, record } = set;
  if (!(findObject(state, set) ? record.deletesOnScaleDown : record.deletesWithService))
    return state;
  const needed = neededClaims(state, set);
  // Beyond the limit, a desired slot without a task would look unneeded.
  if (needed.size + record.templates.length > maxClaimsPerSet) return state;
  const unneeded = [...neededClaims(before, set).keys()].filter((name) => !needed.has(name));
  return collectGarbage(
    unneeded.reduce(
      (next, name) => markDeleted(next, { kind: claimKind, namespace, name }, nowMs),
      state,
    ),
  );
}
