// Syncs a Compose project. Its updates and removals are one entry in the Raft log.

import type { DeployContext } from "../../../api/client/deploy-context.ts";
import { serviceKey } from "../../../lib/index.ts";
import {
  containersOf,
  isJobMode,
  type ServiceSpec,
  valueMountsOf,
  withoutPin,
} from "../../../model/spec/index.ts";
import { mapImages } from "../../../model/spec/pod.ts";
import { fingerprint } from "../../../model/state/automation/source-fingerprints.ts";
import {
  composeKind,
  type ResourceName,
} from "../../../model/state/automation/source-inventory.ts";
import { storedValueKey } from "../../../model/state/index.ts";
import type { RenderedCompose } from "../render/rendered.ts";
import type { Desired, SyncProgress } from "./sync-progress.ts";

type ServiceSync = Pick<DeployContext, "client" | "signal"> & {
  readonly progress: SyncProgress;
  readonly namespace: string;
  readonly isDryRun: boolean;
};

type DesiredService = Desired & { readonly spec: ServiceSpec };

const maxBuiltImages = 200;
const warningPrefix = "warning: ";

export async function syncServices(sync: ServiceSync, project: RenderedCompose): Promise<void> {
  const { progress } = sync;
  const declared = project.services.map(({ spec: { name }, digest }) => ({
    kind: composeKind,
    name,
    definition: { digest },
  }));
  progress.declare(declared);
  const only = declared.filter((each) => progress.needsWrite(each)).map(({ name }) => name);
  if (only.length === 0) return;
  progress.images = findReusableImages(progress);
  if (!sync.isDryRun) {
    const dryRun = { ...sync, isDryRun: true };
    await applyServices(dryRun, await prepare(dryRun, project, only));
  }
  const prepared = await prepare(sync, project, only);
  await progress.begin(prepared.filter((each) => progress.needsWrite(each)));
  const { writes, removed, changes, notices } = await applyServices(sync, prepared);
  for (const each of prepared) {
    if (writes.includes(each)) progress.complete(each);
    else progress.skip(each);
  }
  for (const { name, action, details } of changes)
    progress.report({ kind: composeKind, name }, action, details);
  for (const each of removed) progress.completePrune(each);
  for (const notice of notices) progress.warn(notice);
}

/** Removes the services that were not removed together with an update. */
export async function pruneServices(sync: ServiceSync): Promise<void> {
  const { client, progress, namespace, signal } = sync;
  if (listRemoved(progress).length > 0) await progress.save();
  const removed = listRemoved(progress);
  if (removed.length > 0 && !sync.isDryRun) {
    const services = removed.map(({ name }) => ({ namespace, name }));
    const body = { services, versions: readVersions(sync, removed) };
    await client.call("removeServices", { query: { queue: "false" }, body, signal });
  }
  for (const each of removed) progress.completePrune(each);
}

function listRemoved(progress: SyncProgress): readonly ResourceName[] {
  return progress.listPrunable().filter(({ kind }) => kind === composeKind);
}

/** An image that no revision refers to may have been garbage-collected. */
function findReusableImages(progress: SyncProgress): Record<string, string> {
  const kept = new Set(
    progress.inventory.resources
      .flatMap((each) => [...(progress.findLive(each)?.service?.templates.values() ?? [])])
      .flatMap((template) => containersOf(template).map((each) => each.template.image)),
  );
  const images = Object.entries(progress.images).filter(([, image]) => kept.has(image));
  return Object.fromEntries(images.slice(-maxBuiltImages));
}

async function prepare(
  { client, signal, progress, isDryRun }: ServiceSync,
  project: RenderedCompose,
  only: readonly string[],
): Promise<readonly DesiredService[]> {
  // The other notes are progress and build output.
  const note = (text: string) => {
    if (text.startsWith(warningPrefix)) progress.warn(text.slice(warningPrefix.length).trim());
  };
  const removeOrphans = listRemoved(progress).length > 0;
  const { services, images } = await project.prepare(
    { client, note, signal },
    { only, images: progress.images, isDryRun, removeOrphans },
  );
  if (!isDryRun) progress.images = { ...progress.images, ...images };
  const digests = new Map(project.services.map(({ spec, digest }) => [spec.name, digest]));
  return services.map((spec) => {
    const { name, mode, schedule, template } = spec;
    const staged = valueMountsOf(template).filter(({ version }) => version !== undefined);
    const definition = {
      digest: digests.get(name) ?? "",
      content: fingerprint(spec),
      values: staged.map(storedValueKey),
      ...(mode.kind === "replicated" && { replicas: mode.replicas }),
      ...(schedule?.isSuspended && { isSuspended: true as const }),
    };
    return { kind: composeKind, name, definition, spec };
  });
}

async function applyServices(sync: ServiceSync, prepared: readonly DesiredService[]) {
  const { client, progress, namespace, signal, isDryRun } = sync;
  const writes = prepared.filter((each) => progress.needsWrite(each));
  if (writes.length === 0) return { writes, removed: [], changes: [], notices: [] };
  const removed = listRemoved(progress);
  const body = {
    services: writes.map((each) => adaptToLive(each, progress)),
    remove: removed.map(({ name }) => ({ namespace, name })),
    // A concurrent stop, rollback or removal fails the write, and the next attempt respects it.
    versions: readVersions(sync, [...writes, ...removed]),
    dryRun: isDryRun,
  };
  const applied = await client.call("applyServices", { query: { queue: "false" }, body, signal });
  return { ...applied, writes, removed };
}

function readVersions({ progress, namespace }: ServiceSync, services: readonly ResourceName[]) {
  return Object.fromEntries(
    services.map((each) => [
      serviceKey(namespace, each.name),
      progress.findLive(each)?.version ?? 0,
    ]),
  );
}

/** Keeps a stop or suspension by an operator. Correcting drift does not resolve tags again. */
function adaptToLive(desired: DesiredService, progress: SyncProgress): ServiceSpec {
  const { spec } = desired;
  const { applied } = progress.entryOf(desired);
  const live = progress.findLive(desired)?.service?.spec;
  const isCorrection =
    !progress.isChanged(desired) && progress.findDrift(desired) !== "rolled_back";
  const pins = (isCorrection && applied?.pins) || [];
  const pin = (image: string) => pins.find((each) => withoutPin(each) === image) ?? image;
  const staysSuspended = live?.schedule?.isSuspended && !applied?.isSuspended;
  return {
    ...mapImages(spec, (image) => ({ image: pin(image) })),
    ...(live?.isStopped && !isJobMode(spec.mode) && { isStopped: true }),
    ...(staysSuspended && spec.schedule && { schedule: { ...spec.schedule, isSuspended: true } }),
  };
}
