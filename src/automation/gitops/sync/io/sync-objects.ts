// Syncs Kubernetes objects: all writes as one dry run, then one by one, and then the due prunes.

import { setImmediate } from "node:timers/promises";
import { ApiError } from "../../../../api/contract/problem.ts";
import { isRouteObject, orderRoutes } from "../../../../features/kubernetes/client/route-order.ts";
import { decodeCached } from "../../../../features/kubernetes/io/body-codec.ts";
import type { KubernetesDeps } from "../../../../features/kubernetes/io/deps.ts";
import { openLocalTransport } from "../../../../features/kubernetes/io/local-transport.ts";
import { withMetadata } from "../../../../features/kubernetes/object.ts";
import type { Caller } from "../../../../features/kubernetes/resource.ts";
import { findLive } from "../../../../model/state/automation/source-fingerprints.ts";
import {
  composeKind,
  formatResource,
  type ResourceName,
  toObjectName,
} from "../../../../model/state/automation/source-inventory.ts";
import { hasSuccessor } from "../../../../model/state/releases/orphans.ts";
import type { RenderedObjects } from "../../render/rendered.ts";
import { awaitWorkloads } from "../await-workloads.ts";
import { checkOpenedRoutes } from "../check-opened-routes.ts";
import { compareWaves, type DesiredObject, runOnceKinds } from "../desired-objects.ts";
import { findObstacles } from "../predecessors.ts";
import { selectWrites } from "../select-writes.ts";
import type { SyncProgress } from "../sync-progress.ts";
import { ObjectWriter, type WriteScope } from "./object-writer.ts";

type ObjectSync = WriteScope & {
  readonly kubernetes: KubernetesDeps;
  readonly caller: Caller;
  readonly isDryRun: boolean;
};

/** Without `rendered`, as after a change to Compose, it only prunes. */
export async function syncObjects(sync: ObjectSync, rendered?: RenderedObjects): Promise<void> {
  const { progress, kubernetes, caller } = sync;
  using transport = openLocalTransport(kubernetes, caller, sync);
  const writer = new ObjectWriter(transport, sync);
  if (rendered) await applyObjects(sync, writer, rendered);
  const listDue = () => progress.listPrunable(transport.state()).filter(isObject);
  // Pruning a workload frees what it referred to.
  for (let due = listDue(); due.length > 0; due = listDue()) {
    await progress.save();
    for (const target of orderPrunes(due, progress)) await prune(writer, target, progress);
  }
}

/** Routes go in the reverse of the order of applying, so that none is left to a broader one. */
function orderPrunes(due: readonly ResourceName[], progress: SyncProgress): ResourceName[] {
  const items = due.toReversed().map((target) => {
    const stored = isRouteObject(target) ? progress.findLive(target)?.object : undefined;
    const object = stored ? decodeCached(stored) : { apiVersion: "", kind: target.kind };
    return { target, object };
  });
  return orderRoutes(items)
    .map(({ target }) => target)
    .reverse();
}

function isObject({ kind }: ResourceName): boolean {
  return kind !== composeKind;
}

async function applyObjects(sync: ObjectSync, writer: ObjectWriter, rendered: RenderedObjects) {
  const { progress } = sync;
  const { desired, writes } = selectWrites(progress, rendered);
  const { predecessors, replaced } = await planWrites(sync, writes);
  if (writes.length > 0) await progress.begin(writes);
  await ensureNamespaces(sync, writer, writes);
  // Helm applies a release's objects in one request, between its own hooks.
  const waits = !sync.isDryRun && rendered.format !== "helm";
  let previous: DesiredObject | undefined;
  for (const target of writes) {
    if (waits && (previous === undefined || compareWaves(previous, target) < 0))
      await awaitWorkloads(
        sync.kubernetes,
        sync,
        desired.filter((other) => compareWaves(other, target) < 0),
      );
    previous = target;
    for (const old of predecessors.get(target) ?? []) await prune(writer, old, progress);
    await withPlace(target.place, () => write(writer, target, progress, replaced.has(target)));
  }
  await repeatWarnings(sync, [...new Set(desired).difference(new Set(writes))]);
}

/** Validates the writes. Finds what must be pruned before each, and which must be replaced. */
async function planWrites(sync: ObjectSync, writes: readonly DesiredObject[]) {
  const { progress, namespace, kubernetes } = sync;
  const candidates = progress.listRemovable().filter(isObject);
  const { obstacles, result } = await findObstacles(candidates, (removed) =>
    validate(sync, writes, removed),
  );
  checkOpenedRoutes(kubernetes.state.get(), result.state);
  const findSuccessor = (old: ResourceName) => {
    if (obstacles.includes(old)) return result.firstObstructed;
    const oldSpec = progress.findLive(old)?.service?.spec;
    return writes.find((target) => {
      const spec = oldSpec && findLive(result.state, namespace, target)?.service?.spec;
      return spec && hasSuccessor(kubernetes.state.get(), oldSpec, [spec]);
    });
  };
  return { predecessors: Map.groupBy(candidates, findSuccessor), replaced: result.replaced };
}

/** Prunes `obstacles` at the first refusal, so that they outlast an earlier wave that fails. */
async function validate(
  sync: ObjectSync,
  writes: readonly DesiredObject[],
  obstacles: readonly ResourceName[],
) {
  using transport = openLocalTransport(sync.kubernetes, sync.caller, { isDryRun: true });
  const writer = new ObjectWriter(transport, sync);
  await ensureNamespaces(sync, writer, writes);
  const replaced = new Set<DesiredObject>();
  let firstObstructed: DesiredObject | undefined;
  for (const target of writes) {
    const plan = () => withPlace(target.place, () => writer.plan(target));
    const { action } = await plan().catch(async (error: unknown) => {
      if (firstObstructed || obstacles.length === 0) throw error;
      firstObstructed = target;
      for (const old of obstacles) await tryPrune(writer, old);
      return await plan();
    });
    if (action === "replace") replaced.add(target);
  }
  const { progress } = sync;
  const routes = progress.listRemovable().filter(isRouteObject);
  for (const old of orderPrunes(routes, progress)) await tryPrune(writer, old);
  return { replaced, firstObstructed, state: transport.state() };
}

async function ensureNamespaces(
  { namespace }: ObjectSync,
  writer: ObjectWriter,
  writes: readonly DesiredObject[],
): Promise<void> {
  const names = new Set(writes.map((target) => toObjectName(target, namespace).namespace));
  for (const name of names) if (name !== "") await writer.ensureNamespace(name);
}

async function write(
  writer: ObjectWriter,
  target: DesiredObject,
  progress: SyncProgress,
  replaces: boolean,
): Promise<void> {
  if (!progress.needsWrite(target)) return progress.skip(target);
  const { action, details, warnings } = await writer.write(target, { replaces });
  reportWarnings(progress, target, warnings);
  if (action === "ignore") return progress.forget(target);
  progress.complete(target);
  progress.report(target, action, details);
  // A finished job may vanish, and then only the inventory shows that it has run.
  if (runOnceKinds.includes(target.kind)) await progress.save();
}

async function prune(
  writer: ObjectWriter,
  target: ResourceName,
  progress: SyncProgress,
): Promise<void> {
  if (!progress.isStillRemovable(target)) progress.forget(target);
  else if (await tryPrune(writer, target)) progress.completePrune(target);
  else progress.protect(target);
}

function tryPrune(writer: ObjectWriter, target: ResourceName): Promise<boolean> {
  return withPlace(`Cannot prune ${formatResource(target)}`, () => writer.prune(target));
}

/** Asks the API again, so that a warning lasts exactly as long as its cause. */
async function repeatWarnings(
  sync: ObjectSync,
  unchanged: readonly DesiredObject[],
): Promise<void> {
  const { kubernetes, caller, progress } = sync;
  using transport = openLocalTransport(kubernetes, caller, { isDryRun: true });
  const writer = new ObjectWriter(transport, sync);
  for (const target of unchanged) {
    if (!progress.findLive(target) || progress.staysWithheld(target)) continue;
    // The API skips most checks for a write that changes nothing.
    const annotations = {
      ...target.object.metadata?.annotations,
      "skein.internal/dry-run": "true",
    };
    const changed = { ...target, object: withMetadata(target.object, { annotations }) };
    try {
      const { warnings } = await withPlace(target.place, () => writer.write(changed));
      reportWarnings(progress, target, warnings);
    } catch (error) {
      // An object that is not written must not fail the sync.
      if (!(error instanceof ApiError)) throw error;
    }
  }
}

function reportWarnings(
  progress: SyncProgress,
  target: DesiredObject,
  texts: readonly string[],
): void {
  for (const text of texts) progress.warn(`${target.place}: ${formatResource(target)}: ${text}`);
}

/** Runs one step, and adds the place in the files to its error. */
async function withPlace<Result>(place: string, run: () => Promise<Result>): Promise<Result> {
  // A dry run may never wait for IO, which would hold up the leader's heartbeats.
  await setImmediate();
  try {
    return await run();
  } catch (cause) {
    if (!(cause instanceof ApiError)) throw cause;
    throw new ApiError(cause.code, `${place}: ${cause.message}`, { cause });
  }
}
