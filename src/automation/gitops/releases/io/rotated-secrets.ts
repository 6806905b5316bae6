// Keeps the correction of drift from undoing the rotation of a password. The stored revision has
// the old one, but a chart that reads its Secret with `lookup` asks for the live one.

import type { KubeObject } from "../../../../features/kubernetes/object.ts";
import { asObject } from "../../../../features/kubernetes/schema/json.ts";
import { classifyDrift } from "../../../../model/state/automation/source-drift.ts";
import { findLive } from "../../../../model/state/automation/source-fingerprints.ts";
import type { ChartOutput } from "../../render/rendered.ts";
import { encodeStringData } from "../../sync/desired-objects.ts";
import { hasApplied, planNextRevision } from "../plan-release.ts";
import { keyOf } from "../release.ts";
import { historyOf } from "../revisions.ts";
import { Helm } from "./helm.ts";
import { findLiveObject, type ReleaseSync } from "./release-sync.ts";

type Edit = readonly [key: string, value: unknown];

/** Gives the Secrets of a stored revision those edited values that an upgrade would keep. */
export async function keepRotatedValues(
  sync: ReleaseSync,
  stored: ChartOutput,
): Promise<ChartOutput> {
  const { kubernetes, chart, name } = sync;
  if (!mayOverwriteSecrets(sync)) return stored;
  const edits = await findEdits(sync, stored);
  if (edits.size === 0) return stored;

  const plan = planNextRevision(historyOf(kubernetes.state.get(), name));
  const upgrade = await chart.readOutput(await new Helm(sync, plan).preview());
  const upgraded = new Map(upgrade.objects.map(({ object }) => [keyOf(object, name), object]));
  const objects = stored.objects.map((manifest) => {
    const { object } = manifest;
    const edited = edits.get(object);
    if (edited === undefined) return manifest;
    const wanted = dataOf(upgraded.get(keyOf(object, name)));
    const kept = edited.filter(([key, value]) => wanted[key] === value);
    const data = { ...dataOf(object), ...Object.fromEntries(kept) };
    return { ...manifest, object: { ...encodeStringData(object), data } };
  });
  return { ...stored, objects };
}

/** Other syncs must not need Helm, and with it the chart's registry. */
function mayOverwriteSecrets({ request, kubernetes, name }: ReleaseSync): boolean {
  const { inventory, corrects, namespace } = request;
  if (inventory === undefined || !hasApplied(inventory, name.release)) return true;
  if (corrects === "none") return false;
  return inventory.resources
    .filter(({ kind }) => kind === "Secret")
    .some(
      (entry) =>
        classifyDrift(entry, findLive(kubernetes.state.get(), namespace, entry)) === "modified",
    );
}

/** The live values that differ, by stored Secret. */
async function findEdits(sync: ReleaseSync, { objects }: ChartOutput) {
  const edits = new Map<KubeObject, readonly Edit[]>();
  for (const { object } of objects) {
    if (object.kind !== "Secret") continue;
    const stored = dataOf(object);
    const live = dataOf(await findLiveObject(sync, object));
    const edited = Object.entries(live).filter(([key, value]) => stored[key] !== value);
    if (edited.length > 0) edits.set(object, edited);
  }
  return edits;
}

function dataOf(secret: KubeObject | undefined) {
  return asObject(asObject(secret && encodeStringData(secret))["data"]);
}
