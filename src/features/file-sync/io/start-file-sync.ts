// Starts file sync on a node: its prestart hook, reconciler and API handlers.

import { join } from "node:path";
import type { RuntimeInfo, Volume, VolumeStore } from "../../../agent/runtime/index.ts";
import { bindHandlers } from "../../../api/server/handler.ts";
import type { BlobRef } from "../../../lib/blob-ref.ts";
import { abortOnDispose, type Controller, startController } from "../../../lib/index.ts";
import { mountsOf } from "../../../model/spec/index.ts";
import { type ClusterState, usesOfVolume } from "../../../model/state/index.ts";
import { isDownStatus } from "../../../model/state/observations.ts";
import { listFormerSpecs, noReleases } from "../../../model/state/releases/release.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { serviceObject } from "../../events/index.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import type { VolumeFolder } from "../index.ts";
import { serveSyncChecks } from "./check-rpc.ts";
import { openDiskFolder } from "./disk-folder.ts";
import { fileSyncHandlers } from "./file-sync-handlers.ts";
import { createFileSyncPrestart, type SyncForTask } from "./prestart.ts";
import { SyncReconciler } from "./sync-reconciler.ts";
import { SyncStateStore } from "./sync-state.ts";
import { serveSyncState } from "./sync-state-rpc.ts";
import { SyncedVolumeStore } from "./synced-volume-store.ts";

const resyncMs = 600_000;
const retryMaxMs = 30_000;
/** Passes pause for ten times their duration, because every temporary file may trigger another. */
const minPauseMs = 200;
const maxPauseMs = 3_000;
const maxListedPaths = 10;

/** Makes the files uploaded by `skein up` available to this node's containers. */
export function startFileSync(context: NodeContext, events: EventRecorder) {
  const { self, paths, state, content, network, observations } = context;
  const { volumes } = context.runtime;
  content.addRoots(() => referencedBlobs(state.get()));
  const liveNodes = () =>
    [...state.get().nodes.keys()].filter(
      (id) => id === self || !isDownStatus(observations.get().members.get(id)?.status),
    );
  const syncStates = new SyncStateStore(paths.fileSync);
  const store =
    volumes &&
    new SyncedVolumeStore({
      volumes,
      openFolder: createFolderOpener(context, volumes),
      content,
      syncStates,
      fetchBase: serveSyncState(syncStates, context, liveNodes),
      index: () => state.get().index,
      isMounted: (volume) => usesOfVolume(state.get(), volume).length > 0,
    });
  // A runtime without volumes rejects the mounts with its own error.
  const prestart: PrestartHook = store
    ? createFileSyncPrestart(self, store, startReconciler(context, events, store))
    : async (request) => request;
  const beforeFilling: SyncedVolumeStore["invalidate"] = async (volume, options) =>
    await store?.invalidate(volume, options);
  const checkOn = serveSyncChecks({ store, network, clock: context.clock, liveNodes });
  const handlers = bindHandlers(fileSyncHandlers, { ...context, liveNodes, checkOn });
  return { prestart, beforeFilling, store, handlers };
}

/** Returns the blobs of every revision that is running or can be rolled back to. */
function referencedBlobs({ services, releases = noReleases }: ClusterState): Iterable<BlobRef> {
  const former = releases.values().flatMap(listFormerSpecs);
  return Iterator.concat(
    services.values().flatMap(({ templates }) => templates.values()),
    former.map(({ template }) => template),
  )
    .flatMap((template) => mountsOf(template))
    .flatMap(({ delivery }) => delivery?.pieces ?? []);
}

function createFolderOpener({ runtime, signal }: NodeContext, volumes: VolumeStore) {
  // The engine has a separate directory of volumes for each user mapping.
  let known: { readonly directory: string; readonly info: RuntimeInfo } | undefined;
  return async (volume: Volume): Promise<VolumeFolder> => {
    const directory = join(volume.mountpoint, "../..");
    if (known?.directory !== directory) known = { directory, info: await runtime.info({ signal }) };
    const onDisk = await openDiskFolder(volume.mountpoint, known.info.remappedRoot);
    if (onDisk !== undefined) return onDisk;
    const { EngineFolder } = await import("./engine-folder.ts");
    return new EngineFolder(volumes, volume);
  };
}

function startReconciler(
  context: NodeContext,
  events: EventRecorder,
  store: SyncedVolumeStore,
): SyncForTask {
  const { self, state, runtime, submit, isSettled, clock, logger, resources } = context;
  const wake = () => controller.wake();
  const sync: SyncForTask = async (taskId, target, options) => {
    const service = state.get().tasks.get(taskId)?.service;
    const { conflicts, stuck, withheld } = await store.sync(target, { ...options, service });
    reconciler.recheck(target);
    const [task, paths] = [state.get().tasks.get(taskId), [...conflicts, ...stuck, ...withheld]];
    if (task === undefined || paths.length === 0) return;
    const more = paths.length > maxListedPaths ? ` and ${paths.length - maxListedPaths} more` : "";
    events.note({
      reason: "FilesKept",
      object: serviceObject(task.service),
      message: `files in volume ${target.volume} were kept although they differ from revision ${task.revision}: ${paths.slice(0, maxListedPaths).join(", ")}${more}. Inspect or remove them in a task of the service.`,
      node: state.get().nodes.get(self)?.name,
      revision: task.revision,
    });
  };
  const reconciler = resources.use(
    new SyncReconciler({ self, state, runtime, store, sync, submit, wake }),
  );
  const signal = abortOnDispose(resources);
  const reconcile = async () => {
    if (!isSettled.get()) return;
    const startedAtMs = clock.monotonic();
    await reconciler.reconcile({ signal });
    const pauseMs = minPauseMs + 10 * (clock.monotonic() - startedAtMs);
    await clock.sleep(Math.min(pauseMs, maxPauseMs), { signal });
  };
  const controller: Controller = startController({
    watch: [state, isSettled],
    reconcile,
    resyncMs,
    retryMaxMs,
    failureMessage: "file sync reconciliation failed",
    clock,
    logger: logger.child({ part: "deliveries" }),
    signal,
  });
  return sync;
}
