// Makes a release of a chart that Skein 0.3 has deployed with `helm template`. It records what runs
// as a revision, and writes no object, so that Helm's first operation is an upgrade.

import { ApiError } from "../../../../api/contract/problem.ts";
import type { ManifestObject } from "../../../../features/kubernetes/client/manifests.ts";
import { decodeCached } from "../../../../features/kubernetes/io/body-codec.ts";
import { type KubeObject, nameOf } from "../../../../features/kubernetes/object.ts";
import { fingerprint } from "../../../../model/state/automation/source-fingerprints.ts";
import {
  composeKind,
  type Inventory,
  type InventoryEntry,
} from "../../../../model/state/automation/source-inventory.ts";
import { findObject } from "../../../../model/state/objects/stored-object.ts";
import { digestRevision, hasReleased, planNextRevision } from "../plan-release.ts";
import { hookEventsOf, type Release } from "../release.ts";
import { defaultReleaseName, historyOf, labelRevision, revisionLabels } from "../revisions.ts";
import { Helm } from "./helm.ts";
import { findLiveObject, type ReleaseSync } from "./release-sync.ts";

type Converted = {
  readonly inventory: Inventory;
  readonly release: Release;
  readonly number: number;
};

/** Whether the inventory is that of this very chart and values, as 0.3 has deployed them. */
export function isTemplatedUnchanged({ request, chart }: ReleaseSync): boolean {
  const entries = listCurrent(request.inventory);
  return (
    entries.length > 0 && entries.every(({ applied }) => applied?.digest === chart.filesDigest)
  );
}

/** Undefined if 0.3 has deployed no chart for this source. A dry run stores nothing. */
export async function convertTemplated(sync: ReleaseSync): Promise<Converted | undefined> {
  const { request, chart, kubernetes, name, store } = sync;
  if (request.inventory === undefined || !mayBeTemplated(request.inventory)) return undefined;
  const history = historyOf(kubernetes.state.get(), name);
  const plan = planNextRevision(history);
  const { number } = plan;
  const inputs = isTemplatedUnchanged(sync) ? chart.digest : "unknown";
  const preview = await new Helm(sync, plan).preview();
  const { objects } = await chart.readOutput(preview);
  const entries = listCurrent(request.inventory);
  // A single object may as well be from a manifest.
  const [only] = entries.length === 1 ? entries : [];
  if (only && inputs !== chart.digest && !findRendered(objects, only)) return undefined;
  if (history.length === 0) checkReleaseName(sync);

  const digest = digestRevision(name.release, inputs, number);
  const resources = request.inventory.resources.filter(({ isRemoved }) => isRemoved);
  let manifest = "";
  for (const entry of entries) {
    const object = await recoverObject(sync, entry, findRendered(objects, entry));
    // Hooks are now Helm's, and must not be pruned.
    if (object === undefined || hookEventsOf(object).length > 0) continue;
    resources.push({ ...entry, applied: entry.applied && { ...entry.applied, digest } });
    manifest += `---\n# Source: ${preview.chart.metadata.name}/templates\n${JSON.stringify(object)}\n`;
  }
  const info = { ...preview.info, status: "deployed", description: "Deployed by Skein 0.3" };
  // 0.3 took charts whose other files fit into no Secret. A rollback does not need them.
  const release = { ...preview, chart: { ...preview.chart, files: [] }, info, manifest };
  const inventory = { ...request.inventory, resources };
  if (request.isDryRun) return { inventory, release, number };

  await store.create({ ...name, number }, release, {
    ...labelRevision(number, { ...request.source, inputs }),
    [revisionLabels.signature]: (await chart.readOutput(release)).signature,
  });
  for (const revision of history.filter(({ status }) => status === "deployed"))
    await store.markSuperseded(revision);
  await request.saveInventory(inventory);
  return { inventory, release, number };
}

/** 0.3 did not record the format. Only the objects of a chart share a digest. */
function mayBeTemplated(inventory: Inventory): boolean {
  if (hasReleased(inventory)) return false;
  const digests = listCurrent(inventory).flatMap(({ applied }) => applied?.digest || []);
  return digests.length === 1 || new Set(digests).size < digests.length;
}

function listCurrent(inventory: Inventory | undefined): readonly InventoryEntry[] {
  const { resources = [] } = inventory ?? {};
  return resources.filter(
    ({ kind, applied, isRemoved }) => kind !== composeKind && applied && !isRemoved,
  );
}

function checkReleaseName({ name, request }: ReleaseSync): void {
  const used = defaultReleaseName(request.source.name);
  if (name.release === used) return;
  throw new ApiError(
    "conflict",
    `This source has deployed its chart as ${used}, and ${name.release} would start without its data. Go back with --release ${used}.`,
  );
}

function findRendered(objects: readonly ManifestObject[], { kind, name }: InventoryEntry) {
  return objects.find(({ object }) => object.kind === kind && nameOf(object) === name)?.object;
}

/** What was applied: the rendered object if it is the same, and else the live one. */
async function recoverObject(
  sync: ReleaseSync,
  { kind, name, applied }: InventoryEntry,
  rendered: KubeObject | undefined,
): Promise<KubeObject | undefined> {
  if (rendered && fingerprint(rendered) === applied?.content) return rendered;
  const stored = findObject(sync.kubernetes.state.get(), {
    kind,
    name,
    namespace: sync.name.namespace,
  });
  if (stored === undefined) return rendered;
  const { apiVersion } = decodeCached(stored);
  const live = await findLiveObject(sync, { apiVersion, kind, metadata: { name } });
  if (live === undefined) return rendered;
  const { labels = {}, annotations = {} } = live.metadata ?? {};
  const definition = { ...live, metadata: { name, labels, annotations }, status: undefined };
  return definition;
}
