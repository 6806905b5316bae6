// Starts file sync on a node: its prestart hook, reconciler and API handlers.

import type { Volume, VolumeStore } from "../../../agent/runtime/index.ts";
import { bindHandlers } from "../../../api/server/handler.ts";
import { abortOnDispose, type Controller, startController } from "../../../lib/index.ts";
import type { Piece } from "../../../lib/piece.ts";
import { mountsOf } from "../../../model/spec/index.ts";
import { type ClusterState, usesOfVolume } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { serviceObject } from "../../events/index.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import type { Folder } from "../index.ts";
import { serveChecks } from "./checks.ts";
import { deliveryHandlers } from "./delivery-handlers.ts";
import { Depot } from "./depot.ts";
import { openDiskFolder } from "./disk-folder.ts";
import { shareReceipts } from "./inheritance.ts";
import { type Deliver, prepareDeliveries } from "./prepare.ts";
import { Receipts } from "./receipts.ts";
import { Upkeep } from "./upkeep.ts";

const resyncMs = 600_000;
const retryMaxMs = 30_000;
/** Passes pause for ten times their duration, because every temporary file may trigger another. */
const minRestMs = 200;
const maxRestMs = 3_000;
const maxNamedPaths = 10;

/** Makes the files uploaded by `skein up` available to this node's containers. */
export function startDeliveries(context: NodeContext, events: EventRecorder) {
  const { self, paths, state, content, network, observations } = context;
  const { volumes } = context.runtime;
  content.keep(() => deliveredPieces(state.get()));
  const living = () =>
    [...state.get().nodes.keys()].filter(
      (id) => id === self || observations.get().members.get(id)?.status !== "failed",
    );
  const receipts = new Receipts(paths.deliveries);
  const depot =
    volumes &&
    new Depot({
      volumes,
      openFolder: (volume) => openFolder(volumes, volume),
      content,
      receipts,
      inherit: shareReceipts(receipts, context, living),
      index: () => state.get().index,
      isMounted: (volume) => usesOfVolume(state.get(), volume).length > 0,
    });
  // A runtime without volumes rejects the mounts with its own error.
  const prestart: PrestartHook = depot
    ? prepareDeliveries(self, depot, startUpkeep(context, events, depot))
    : async (request) => request;
  const beforeFilling: Depot["beforeFilling"] = async (volume, wanted) =>
    await depot?.beforeFilling(volume, wanted);
  const checkOn = serveChecks({ depot, network, clock: context.clock, living });
  const handlers = bindHandlers(deliveryHandlers, { ...context, living, checkOn });
  return { prestart, beforeFilling, handlers };
}

/** Returns the blobs of every revision that is running or can be rolled back to. */
function deliveredPieces({ services }: ClusterState): Iterable<Piece> {
  return services
    .values()
    .flatMap(({ templates }) => templates.values())
    .flatMap((template) => mountsOf(template))
    .flatMap(({ delivery }) => delivery?.pieces ?? []);
}

async function openFolder(volumes: VolumeStore, volume: Volume): Promise<Folder> {
  const onDisk = await openDiskFolder(volume.mountpoint);
  if (onDisk !== undefined) return onDisk;
  const { EngineFolder } = await import("./engine-folder.ts");
  return new EngineFolder(volumes, volume);
}

function startUpkeep(context: NodeContext, events: EventRecorder, depot: Depot): Deliver {
  const { self, state, runtime, submit, isSettled, clock, logger, resources } = context;
  const wake = () => controller.wake();
  const deliver: Deliver = async (taskId, to, wanted) => {
    const { conflicts, stuck, withheld } = await depot.deliver(to, wanted);
    upkeep.lookAgain(to);
    const [task, paths] = [state.get().tasks.get(taskId), [...conflicts, ...stuck, ...withheld]];
    if (task === undefined || paths.length === 0) return;
    const more = paths.length > maxNamedPaths ? ` and ${paths.length - maxNamedPaths} more` : "";
    events.note({
      reason: "FilesKept",
      object: serviceObject(task.service),
      message: `files in volume ${to.volume} were kept although they differ from revision ${task.revision}: ${paths.slice(0, maxNamedPaths).join(", ")}${more}`,
      node: state.get().nodes.get(self)?.name,
      revision: task.revision,
    });
  };
  const upkeep = resources.use(new Upkeep({ self, state, runtime, depot, deliver, submit, wake }));
  const signal = abortOnDispose(resources);
  const reconcile = async () => {
    if (!isSettled.get()) return;
    const beganMs = clock.monotonic();
    await upkeep.pass({ signal });
    const restMs = minRestMs + 10 * (clock.monotonic() - beganMs);
    await clock.sleep(Math.min(restMs, maxRestMs), { signal });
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
  return deliver;
}
