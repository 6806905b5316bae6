// Syncs a Compose project. Its updates, and the removals that they need, are one Raft log entry.

import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import { ApiError } from "../../../api/contract/problem.ts";
import { serviceKey } from "../../../lib/index.ts";
import { listVariants } from "../../../model/spec/images/platform-images.ts";
import {
  containersOf,
  isJobMode,
  mountsOf,
  type ServiceSpec,
  valueMountsOf,
  withoutPin,
} from "../../../model/spec/index.ts";
import { mapImages } from "../../../model/spec/pod.ts";
import { mayBeOneShot } from "../../../model/spec/restart-rules.ts";
import { isHaltedByRelease } from "../../../model/state/automation/source-drift.ts";
import { fingerprint } from "../../../model/state/automation/source-fingerprints.ts";
import {
  composeKind,
  type ResourceName,
} from "../../../model/state/automation/source-inventory.ts";
import {
  findOtherManager,
  listOverlappingSources,
} from "../../../model/state/automation/source-overlap.ts";
import { clusterVersionOf, storedValueKey } from "../../../model/state/index.ts";
import { objectKey } from "../../../model/state/objects/stored-object.ts";
import { hasSuccessor } from "../../../model/state/releases/orphans.ts";
import { isRunningMigration } from "../../../model/state/releases/redeploys.ts";
import { type Prepared, type RenderedCompose, sealedSuffix } from "../render/rendered.ts";
import { findObstacles } from "./predecessors.ts";
import type { Desired, SyncProgress } from "./sync-progress.ts";
import { listUndoneServices } from "./undone-services.ts";

type ServiceSync = Pick<DeployContext, "client" | "signal"> & {
  readonly progress: SyncProgress;
  readonly namespace: string;
  readonly isDryRun: boolean;
};

type DesiredService = Desired & { readonly spec: ServiceSpec };

const maxBuiltImages = 200;
const warningPrefix = "warning: ";
/** The cluster version from which a release removes its orphans only when it has succeeded. */
const deferredRemovalMinVersion = 11;

type PreparedServices = Pick<Prepared, "secrets"> & {
  readonly services: readonly DesiredService[];
};

export async function syncServices(sync: ServiceSync, project: RenderedCompose): Promise<void> {
  const { progress } = sync;
  const declared = project.services.map((each) => ({
    kind: composeKind,
    name: each.spec.name,
    definition: { digest: digestOf(progress, each) },
  }));
  const undone = listUndoneServices(progress, project, declared);
  progress.declare(declared);
  const awaitsRemoval = (each: Desired) => progress.findLive(each)?.service?.spec.awaitsRemoval;
  for (const each of [...undone, ...declared.filter(awaitsRemoval)]) progress.invalidate(each);
  const only = declared.filter((each) => progress.needsWrite(each)).map(({ name }) => name);
  if (only.length > 0) await updateServices(sync, project, only);
  for (const { spec } of project.services)
    if (!only.includes(spec.name)) warnIfUnsealed(progress, spec);
  await repeatWarnings(
    sync,
    declared.filter(({ name }) => !only.includes(name)),
  );
}

/**
 * Adds `mayComplete` to the digest, so that a commit can change only that. A service that release
 * 0.5, or with a health check 0.6, has deployed keeps its digest until another input changes.
 */
function digestOf(progress: SyncProgress, { spec, digest }: RenderedCompose["services"][number]) {
  const { applied } = progress.entryOf({ kind: composeKind, name: spec.name });
  const isAffected = containersOf(spec.template).some(({ template }) => mayBeOneShot(template));
  if (!isAffected || applied?.digest === digest) return digest;
  return fingerprint([digest, spec.mayComplete ?? []]);
}

/** An upgrade replaces no container, so a service is sealed with its next change. */
function warnIfUnsealed(progress: SyncProgress, { name, template }: ServiceSpec): void {
  const applied = progress.entryOf({ kind: composeKind, name }).applied?.values ?? [];
  if (
    valueMountsOf(template).some(
      (mount) => mount.name.endsWith(sealedSuffix) && !applied.includes(storedValueKey(mount)),
    )
  )
    progress.warn(
      `service/${name} has decrypted values that an earlier version stored unencrypted. Change them: the new ones are sealed`,
    );
}

async function updateServices(
  sync: ServiceSync,
  project: RenderedCompose,
  only: readonly string[],
): Promise<void> {
  const { progress } = sync;
  progress.images = findReusableImages(progress);
  const dryRun = { ...sync, isDryRun: true };
  const { services: planned } = await prepare(dryRun, project, only);
  refuseSharedFolders(progress, planned);
  const predecessors = await findPredecessors(dryRun, planned);
  const stored = sync.isDryRun ? { services: planned } : await prepare(sync, project, only);
  const prepared = stored.services;
  await progress.begin(prepared.filter((each) => progress.needsWrite(each)));
  const { writes, removed, changes, notices } = await applyServices(sync, stored, predecessors);
  for (const each of prepared) {
    if (writes.includes(each)) progress.complete(each);
    else progress.skip(each);
  }
  for (const { name, action, details } of changes)
    progress.report({ kind: composeKind, name }, action, details);
  for (const each of removed) {
    // It stays in the inventory while its release may still fail.
    if (!sync.isDryRun && progress.findLive(each)) progress.report(each, "prune");
    else progress.completePrune(each);
  }
  for (const notice of notices) progress.warn(notice);
}

/** Also validates the update. */
async function findPredecessors(
  dryRun: ServiceSync,
  planned: readonly DesiredService[],
): Promise<readonly ResourceName[]> {
  const { progress } = dryRun;
  const { state, source } = progress;
  const specs = planned.map(({ spec }) => spec);
  // Another source may be about to take a service over.
  const removesAll =
    clusterVersionOf(state) >= deferredRemovalMinVersion &&
    listOverlappingSources(state, source.name).length === 0;
  const goesWithRelease = (old: ResourceName) => {
    const service = progress.findLive(old)?.service;
    if (service === undefined) return false;
    if (removesAll && !isRunningMigration(state, service)) return true;
    return hasSuccessor(state, service.spec, specs);
  };
  const { replaced = [], others = [] } = Object.groupBy(
    progress.listRemovable().filter(isService),
    (old) => (goesWithRelease(old) ? "replaced" : "others"),
  );
  const { obstacles } = await findObstacles(others, (removed) =>
    applyServices(dryRun, { services: planned }, [...replaced, ...removed]),
  );
  return [...replaced, ...obstacles];
}

/** A synced folder is named by its namespace and relative path, so two projects would overwrite it. */
function refuseSharedFolders(
  { state, source }: SyncProgress,
  planned: readonly DesiredService[],
): void {
  const foldersOf = ({ template }: ServiceSpec) =>
    mountsOf(template).filter(({ delivery }) => delivery);
  const names = new Set(planned.map(({ name }) => name));
  const own = new Set(planned.flatMap(({ spec }) => foldersOf(spec)).map((mount) => mount.source));
  for (const { spec } of state.services.values()) {
    const shared = !names.has(spec.name) && foldersOf(spec).find((mount) => own.has(mount.source));
    const manager =
      shared && findOtherManager(state, source.name, objectKey({ ...spec, kind: composeKind }));
    if (manager)
      throw new DeployError(
        "conflict",
        `The source ${manager.name} mounts the same relative path at ${shared.target} in ${spec.name}, and a namespace keeps one copy of it. Rename the path in one of the two sources.`,
      );
  }
}

/** Asks the API again, so that a warning lasts exactly as long as its cause. */
async function repeatWarnings(
  { client, progress, signal }: ServiceSync,
  unchanged: readonly ResourceName[],
): Promise<void> {
  const services = unchanged.flatMap(
    (resource) => progress.findLive(resource)?.service?.spec ?? [],
  );
  if (services.length === 0) return;
  const body = { services, dryRun: true };
  try {
    const { notices } = await client.call("applyServices", {
      query: { queue: "false" },
      body,
      signal,
    });
    for (const notice of notices) progress.warn(notice);
  } catch (error) {
    // A service that is not written must not fail the sync.
    if (!(error instanceof ApiError)) throw error;
  }
}

/** Removes the services that were not removed together with an update. */
export async function pruneServices(sync: ServiceSync): Promise<void> {
  const { client, progress, namespace, signal } = sync;
  if (listRemoved(progress).length > 0) await progress.save();
  const removed = listRemoved(progress);
  if (removed.length > 0 && !sync.isDryRun) {
    const remove = removed.map(({ name }) => ({ namespace, name }));
    // As a release, so that a rollback can bring them back.
    const body = { services: [], remove, versions: readVersions(sync, removed), dryRun: false };
    await client.call("applyServices", { query: { queue: "false" }, body, signal });
  }
  for (const each of removed) progress.completePrune(each);
}

function listRemoved(progress: SyncProgress): readonly ResourceName[] {
  return progress.listPrunable().filter((old) => isService(old) && progress.isStillRemovable(old));
}

function isService({ kind }: ResourceName): boolean {
  return kind === composeKind;
}

/** An image that no revision refers to may have been garbage-collected. */
function findReusableImages(progress: SyncProgress): Record<string, string> {
  const kept = new Set(
    progress.inventory.resources
      .flatMap((each) => [...(progress.findLive(each)?.service?.templates.values() ?? [])])
      .flatMap((template) => containersOf(template).flatMap((each) => listVariants(each.template))),
  );
  const images = Object.entries(progress.images).filter(([, image]) => kept.has(image));
  return Object.fromEntries(images.slice(-maxBuiltImages));
}

async function prepare(
  { client, signal, progress, isDryRun }: ServiceSync,
  project: RenderedCompose,
  only: readonly string[],
): Promise<PreparedServices> {
  // The other notes are progress and build output.
  const note = (text: string) => {
    if (text.startsWith(warningPrefix)) progress.warn(text.slice(warningPrefix.length).trim());
  };
  const removeOrphans = progress.listRemovable().some(isService);
  const { services, images, ...staged } = await project.prepare(
    { client, note, signal },
    { only, images: progress.images, isDryRun, removeOrphans },
  );
  if (!isDryRun) progress.images = { ...progress.images, ...images };
  const digests = new Map(
    project.services.map((each) => [each.spec.name, digestOf(progress, each)]),
  );
  const desired = services.map((spec): DesiredService => {
    const { name, mode, schedule, template } = spec;
    const mounts = valueMountsOf(template).filter(({ version }) => version !== undefined);
    const definition = {
      digest: digests.get(name) ?? "",
      content: fingerprint(spec),
      values: mounts.map(storedValueKey),
      ...(mode.kind === "replicated" && { replicas: mode.replicas }),
      ...(schedule?.isSuspended && { isSuspended: true as const }),
    };
    return { kind: composeKind, name, definition, spec };
  });
  return { ...staged, services: desired };
}

async function applyServices(
  sync: ServiceSync,
  { services: prepared, secrets }: PreparedServices,
  predecessors: readonly ResourceName[],
) {
  const { client, progress, namespace, signal, isDryRun } = sync;
  const writes = prepared.filter((each) => progress.needsWrite(each));
  if (writes.length === 0) return { writes, removed: [], changes: [], notices: [] };
  const removed = predecessors.filter((old) => progress.isStillRemovable(old));
  // Correcting a replica count must not repeat a migration that has failed.
  const mayMigrate = writes.some((each) => progress.isChanged(each) || !progress.findLive(each));
  const body = {
    services: writes.map((each) => adaptToLive(each, progress)),
    secrets,
    remove: removed.map(({ name }) => ({ namespace, name })),
    // A concurrent stop, rollback or removal fails the write, and the next attempt respects it.
    versions: readVersions(sync, [...writes, ...removed]),
    dryRun: isDryRun,
  };
  const query = { queue: "false", rerun: mayMigrate ? "outdated" : undefined } as const;
  const applied = await client.call("applyServices", { query, body, signal });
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

/** Keeps a stop or suspension by an operator, but not by a release. Correcting drift does not resolve tags again. */
function adaptToLive(desired: DesiredService, progress: SyncProgress): ServiceSpec {
  const { spec } = desired;
  const entry = progress.entryOf(desired);
  const { applied } = entry;
  const found = progress.findLive(desired);
  const live = isHaltedByRelease(entry, found) ? undefined : found?.service?.spec;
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
