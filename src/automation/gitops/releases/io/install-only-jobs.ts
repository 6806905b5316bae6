// Keeps a sync from recreating a Job that the chart has only under `.Release.IsInstall`.
// Such a Job may overwrite data, and it is missing after every restore: backups omit finished Jobs.

import { nameOf, namespaceOf } from "../../../../features/kubernetes/object.ts";
import { classifyDrift } from "../../../../model/state/automation/source-drift.ts";
import { findLive } from "../../../../model/state/automation/source-fingerprints.ts";
import {
  emptyInventory,
  formatResource,
  type InventoryEntry,
  toResourceName,
} from "../../../../model/state/automation/source-inventory.ts";
import type { ChartOutput } from "../../render/rendered.ts";
import { runOnceKinds } from "../../sync/desired-objects.ts";
import { digestRevision, planNextRevision } from "../plan-release.ts";
import { historyOf } from "../revisions.ts";
import { Helm } from "./helm.ts";
import type { ReleaseSync } from "./release-sync.ts";

/** The Jobs of a deployed revision have run. A source that was added again has no record of that. */
export function recordVanishedJobs(
  sync: ReleaseSync,
  { objects }: ChartOutput,
  number: number,
): ReleaseSync {
  const { request, kubernetes, chart, name } = sync;
  const { inventory = emptyInventory, namespace } = request;
  const known = new Set(inventory.resources.map(formatResource));
  const digest = digestRevision(name.release, chart.digest, number);
  const vanished = objects
    .filter(({ object }) => runOnceKinds.includes(object.kind))
    .map(({ object }) =>
      toResourceName(
        { kind: object.kind, name: nameOf(object), namespace: namespaceOf(object) },
        namespace,
      ),
    )
    .filter(
      (job) => !known.has(formatResource(job)) && !findLive(kubernetes.state.get(), namespace, job),
    )
    .map((job) => ({ ...job, applied: { digest, createdAtMs: 0, settings: "" } }));
  const resources = [...inventory.resources, ...vanished];
  return { ...sync, request: { ...request, inventory: { ...inventory, resources } } };
}

/** Marks the missing Jobs that an upgrade would not create as transient, which is no drift. */
export async function excuseInstallOnlyJobs(sync: ReleaseSync): Promise<ReleaseSync> {
  const { request, kubernetes, chart, name } = sync;
  const { inventory, corrects, namespace } = request;
  const state = kubernetes.state.get();
  const isMissingJob = (entry: InventoryEntry) =>
    runOnceKinds.includes(entry.kind) &&
    classifyDrift(entry, findLive(state, namespace, entry)) === "missing";
  if (corrects !== "all" || !inventory?.resources.some(isMissingJob)) return sync;

  const upgrade = await new Helm(sync, planNextRevision(historyOf(state, name))).preview();
  const { objects } = await chart.readOutput(upgrade);
  const resources = inventory.resources.map((entry): InventoryEntry => {
    if (entry.applied === undefined || !isMissingJob(entry)) return entry;
    const isInUpgrade = objects.some(
      ({ object }) => object.kind === entry.kind && nameOf(object) === entry.name,
    );
    return isInUpgrade ? entry : { ...entry, applied: { ...entry.applied, isTransient: true } };
  });
  return { ...sync, request: { ...request, inventory: { ...inventory, resources } } };
}
