// Compares a source's inventory with the replicated state. It needs no repository.

import { containersOf } from "../../spec/index.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import { findSpecToSave } from "../releases/saved-specs.ts";
import {
  findLive,
  fingerprintSettings,
  fingerprintTemplate,
  type LiveResource,
} from "./source-fingerprints.ts";
import {
  type Applied,
  composeKind,
  formatResource,
  type Inventory,
  type InventoryEntry,
} from "./source-inventory.ts";

export type Drift = {
  readonly resource: string;
  /** `extraneous`: removed from the repository, but not pruned. */
  readonly kind: "modified" | "missing" | "rolled_back" | "extraneous";
};

const maxEarlierTemplates = 5;
/** Equals no fingerprint. */
const noTemplate = "";

/** The last comparison of each entry, so that only changed resources are hashed again. */
const comparisons = new WeakMap<
  Applied,
  { readonly version: number; readonly kind: Drift["kind"] | undefined }
>();

export function findDrift(
  state: ClusterState,
  namespace: string,
  inventory: Inventory | undefined,
): Drift[] {
  return (inventory?.resources ?? []).flatMap((entry) => {
    const live = findLive(state, namespace, entry);
    const kind = classifyDrift(settleEntry(entry, live), live);
    return kind ? { resource: formatResource(entry), kind } : [];
  });
}

export function classifyDrift(
  entry: InventoryEntry,
  live: LiveResource | undefined,
): Drift["kind"] | undefined {
  const { applied, isRemoved } = entry;
  if (applied === undefined) return undefined;
  if (live === undefined) return isRemoved || applied.isTransient ? undefined : "missing";
  if (live.isLeftOut && !isRemoved) return "rolled_back";
  let last = comparisons.get(applied);
  if (last?.version !== live.version) {
    last = { version: live.version, kind: compare(applied, live) };
    comparisons.set(applied, last);
  }
  // A rollback may have changed only settings. Correcting those would deploy a part of the commit.
  const wentBack = live.isRestored || wasSavedRolledBack(entry);
  const kind = last.kind === "modified" && wentBack ? "rolled_back" : last.kind;
  if (!isRemoved) return applied.isTransient ? undefined : kind;
  // One that a user has created anew is theirs, unless it is identical, as after a restore.
  const isIdentical = last.kind === undefined || isAsSaved(entry, live);
  return live.createdAtMs === applied.createdAtMs || isIdentical ? "extraneous" : undefined;
}

/** Whether a service has the template to which it had gone back when a backup was taken. */
function isAsSaved({ kind, applied }: InventoryEntry, { service }: LiveResource): boolean {
  if (kind !== composeKind || applied === undefined || service === undefined) return false;
  return applied.earlierTemplates?.includes(fingerprintTemplate(service.spec, applied)) ?? false;
}

function compare(applied: Applied, live: LiveResource): Drift["kind"] | undefined {
  const { service } = live;
  if (service !== undefined) {
    const template = fingerprintTemplate(service.spec, applied);
    if (template !== applied.template)
      return isRolledBack(service, template, applied) ? "rolled_back" : "modified";
    const { mode, autoscale, isStopped } = service.spec;
    const isFixed = mode.kind === "replicated" && !autoscale && !isStopped;
    if (isFixed && mode.replicas !== (applied.replicas ?? mode.replicas)) return "modified";
  }
  return fingerprintSettings(live) === applied.settings ? undefined : "modified";
}

function isRolledBack(
  { spec, revisions = [], templates }: Service,
  current: string,
  applied: Applied,
): boolean {
  if (applied.earlierTemplates?.includes(current)) return true;
  const synced = revisions.findLastIndex(({ commit }) => commit !== undefined);
  const rollback = revisions.slice(synced + 1).findLast(({ source }) => source !== undefined);
  if (rollback === undefined) return false;
  const template = templates.get(rollback.revision) ?? spec.template;
  return fingerprintTemplate({ ...spec, template }, applied) === current;
}

/** Resolves the writes that an interrupted sync left pending. Without any, returns its argument. */
export function settleInventory(
  state: ClusterState,
  namespace: string,
  inventory: Inventory,
): Inventory {
  if (!inventory.resources.some(({ pending }) => pending)) return inventory;
  const resources = inventory.resources
    .map((entry) => settleEntry(entry, findLive(state, namespace, entry)))
    .filter(({ applied }) => applied);
  return { ...inventory, resources };
}

/**
 * The inventory as a backup holds it. Backups leave out finished Jobs and Pods, and a sync must not
 * take those that succeeded for missing, and run them again on the restored data.
 */
export function exportInventory(
  state: ClusterState,
  namespace: string,
  inventory: Inventory,
): Inventory {
  const resources = settleInventory(state, namespace, inventory).resources.map(
    (entry): InventoryEntry => {
      if (entry.kind === composeKind) return markRolledBack(state, namespace, entry);
      if (entry.applied === undefined || !["Job", "Pod"].includes(entry.kind)) return entry;
      const lastRun = findLive(state, namespace, entry)?.service?.runs?.at(-1);
      if (lastRun?.state !== "succeeded") return entry;
      return { ...entry, applied: { ...entry.applied, isTransient: true } };
    },
  );
  return { ...inventory, resources };
}

/** A backup has no releases, so the entry itself must say that its service went back with one. */
function markRolledBack(
  state: ClusterState,
  namespace: string,
  entry: InventoryEntry,
): InventoryEntry {
  const { applied } = entry;
  const live = findLive(state, namespace, entry);
  if (!applied || !live?.service || classifyDrift(entry, live) === undefined) return entry;
  // A service that waits to be pruned may have gone back too.
  const { isRemoved: _waits, ...declared } = entry;
  if (classifyDrift(declared, live) !== "rolled_back") return entry;
  const saved = findSpecToSave(state, live.service);
  const earlierTemplates = [fingerprintTemplate(saved, applied)];
  const template = live.isLeftOut ? noTemplate : applied.template;
  return { ...entry, applied: { ...applied, template, earlierTemplates } };
}

/** Whether a Compose service was rolled back when the backup that restored it was taken. */
export function wasSavedRolledBack({ kind, applied }: InventoryEntry): boolean {
  return kind === composeKind && applied?.earlierTemplates !== undefined;
}

/** Whether a service is halted because its project went back, also if that was before a restore. */
export function isHaltedByRelease(entry: InventoryEntry, live: LiveResource | undefined): boolean {
  const wasLeftOut = wasSavedRolledBack(entry) && entry.applied?.template === noTemplate;
  return wasLeftOut || live?.isLeftOut === true || live?.service?.spec.awaitsRemoval === true;
}

function settleEntry(entry: InventoryEntry, live: LiveResource | undefined): InventoryEntry {
  const { pending, ...before } = entry;
  if (pending === undefined) return entry;
  // A Job that is being replaced is absent for a moment.
  const isUntouched = live
    ? live.version <= pending.index
    : pending.digest === (before.applied ?? pending).digest;
  if (isUntouched) return before;
  if (live && findSyncedRevision(live, pending.index)) return completeEntry(entry, live);
  // The change may be a user's. Repeating a write that made no revision restarts nothing.
  const applied = before.applied ?? completeEntry(entry, live).applied;
  return { ...before, applied: applied && { ...applied, digest: "", content: "" } };
}

/** Records that the pending write was committed. */
export function completeEntry(
  { pending, ...entry }: InventoryEntry,
  live: LiveResource | undefined,
): InventoryEntry {
  if (pending === undefined) return entry;
  const { index, ...definition } = pending;
  const applied = {
    ...definition,
    createdAtMs: live?.createdAtMs ?? 0,
    settings: live ? fingerprintSettings(live) : "",
  };
  if (live?.service === undefined) return { ...entry, applied };
  const { spec, templates, revision } = live.service;
  // The revision may have been rolled back already.
  const written = templates.get(findSyncedRevision(live, index)?.revision ?? revision);
  const template = written ? fingerprintTemplate({ ...spec, template: written }, definition) : "";
  if (spec.owner === undefined) {
    const images = written ? containersOf(written).map((each) => each.template.image) : [];
    const pins = images.filter((image) => image.includes("@sha256:"));
    return { ...entry, applied: { ...applied, template, pins } };
  }
  const { earlierTemplates: earlier = [], template: last = template } = entry.applied ?? {};
  const earlierTemplates = [...earlier, last]
    .filter((each) => each !== template)
    .slice(-maxEarlierTemplates);
  return { ...entry, applied: { ...applied, template, earlierTemplates } };
}

function findSyncedRevision({ service }: LiveResource, afterIndex: number) {
  return service?.revisions?.findLast(({ commit, index }) => commit && index > afterIndex);
}
