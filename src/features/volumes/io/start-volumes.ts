// Starts volume management on a node: handlers, prestart hooks, locks and scheduled exports.

import { bindHandlers } from "../../../api/server/handler.ts";
import { type Abortable, filterChanges, startController } from "../../../lib/index.ts";
import { nodeName, usesOfVolume } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import { startStorageControllers } from "../storage-controllers.ts";
import { discoverOwners } from "./discover-owners.ts";
import { OwnVolumes } from "./own-volumes.ts";
import { claimStorage, prepareMounts } from "./prepare-mounts.ts";
import { ScheduledExports } from "./scheduled-exports.ts";
import { storageHandlers } from "./storage-handlers.ts";
import { volumeHandlers } from "./volume-handlers.ts";
import { VolumeLocks } from "./volume-locks.ts";
import type { VolumeParts } from "./volume-parts.ts";
import { serveVolumes } from "./volume-peers.ts";

/** An export may start up to this late. */
const resyncMs = 30_000;

export function startVolumes(
  context: NodeContext,
  events: EventRecorder,
  beforeFilling: VolumeParts["beforeFilling"],
) {
  const { self, state, paths, raft, logger, resources } = context;
  const tell: VolumeParts["tell"] = (reason, name, message) =>
    events.note({
      reason,
      object: {
        kind: "volume",
        name,
        namespace: usesOfVolume(state.get(), name)[0]?.spec.namespace,
      },
      node: nodeName(state.get(), self),
      message,
    });
  return resources.use(
    runVolumes({
      ...context,
      tell,
      beforeFilling,
      catchUp: (wanted) => raft.barrier(wanted),
      dataDirectory: paths.data,
      logger: logger.child({ part: "volumes" }),
    }),
  );
}

/** Serves this node's volumes, releases abandoned locks, runs exports and monitors storage. */
export function runVolumes(given: Omit<VolumeParts, "signal">) {
  const ending = new AbortController();
  const parts = { ...given, signal: ending.signal };
  const { state, observations, isLeader, isSettled, runtime, clock, logger } = parts;
  const own = new OwnVolumes(parts);
  const locks = new VolumeLocks(parts);
  const desk = { ...parts, locks, peers: serveVolumes(parts, own) };
  const exports = new ScheduledExports(desk, own);

  const isLocked = () => state.get().volumeLocks !== undefined;
  const isCared = () =>
    state
      .get()
      .services.values()
      .some(({ spec }) => spec.volumes !== undefined);
  const cells = [state, isSettled, isLeader];
  const common = {
    resyncMs,
    retryMaxMs: 10_000,
    failureMessage: "volume reconciliation failed",
    clock,
    logger,
    signal: ending.signal,
  };
  const running = new AsyncDisposableStack();
  running.use(
    startController({
      ...common,
      watch: [locks.releases, filterChanges([...cells, observations], isLocked)],
      reconcile: (pass) => locks.releaseAbandoned(pass),
    }),
  );
  running.use(
    startController({
      ...common,
      watch: [filterChanges(cells, isCared)],
      reconcile: (pass) => exports.runDue(pass),
    }),
  );
  const { guard, probes } = running.use(
    startStorageControllers({
      ...parts,
      store: runtime.volumes,
      isIncomplete: (name) => own.isIncomplete(name),
      offeredPaths: own.offeredPaths,
    }),
  );
  running.defer(() => ending.abort());

  return {
    probes,
    warnings: () => exports.warnings(),
    prestart: prepareMounts(desk, own, guard),
    claimStorage: claimStorage(desk, guard),
    handlers: { ...bindHandlers(volumeHandlers, desk), ...bindHandlers(storageHandlers, desk) },
    discoverOwners: (options: Abortable) => discoverOwners(desk, options),
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}
