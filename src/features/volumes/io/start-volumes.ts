import { bindHandlers } from "../../../api/server/handler.ts";
import { type Abortable, Cell, filterChanges, startController } from "../../../lib/index.ts";
import {
  maxSoughtVolumes,
  nodeName,
  type SoughtVolume,
  sameValue,
  soughtVolumes,
  usesOfVolume,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import { OwnVolumes } from "./own-volumes.ts";
import { prepareMounts } from "./prepare-mounts.ts";
import { ScheduledExports } from "./scheduled-exports.ts";
import { volumeHandlers } from "./volume-handlers.ts";
import { VolumeLocks } from "./volume-locks.ts";
import type { VolumeParts } from "./volume-parts.ts";
import { serveVolumes } from "./volume-peers.ts";

/** So late an export may begin, or a volume be noticed that somebody has made by hand. */
const resyncMs = 30_000;
/** Enough for a task to be placed again. After that it would only keep replicas from spreading. */
const offerMs = 60_000;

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

/** Serves this machine's volumes, releases abandoned locks, exports, and looks for external ones. */
export function runVolumes(given: Omit<VolumeParts, "signal">) {
  const ending = new AbortController();
  const parts = { ...given, signal: ending.signal };
  const { state, observations, isLeader, isSettled, runtime, clock, logger } = parts;
  const own = new OwnVolumes(parts);
  const locks = new VolumeLocks(parts);
  const desk = { ...parts, locks, peers: serveVolumes(parts, own) };
  const exports = new ScheduledExports(desk, own);
  const sought = new Cell<readonly SoughtVolume[]>([]);

  async function seek(wanted: Abortable): Promise<void> {
    const names = soughtVolumes(state.get());
    const all = names.length === 0 ? [] : ((await runtime.volumes?.list(wanted)) ?? []);
    const found = names.map((name) => ({
      name,
      isThere: all.some((each) => each.name === name) && !own.isIncomplete(name),
    }));
    for (const [name, atMs] of own.offeredPaths.get()) {
      if (clock.monotonic() - atMs < offerMs && found.length < maxSoughtVolumes)
        found.push({ name, isThere: true });
    }
    if (!sameValue(found, sought.get())) sought.set(found);
  }

  const isLocked = () => state.get().volumeLocks !== undefined;
  const isCared = () =>
    state
      .get()
      .services.values()
      .some(({ spec }) => spec.volumes !== undefined);
  const isSeeking = () => isCared() || sought.get().length > 0;
  const cells = [state, isSettled, isLeader];
  const common = {
    resyncMs,
    retryMaxMs: 10_000,
    failureMessage: "volumes not looked after",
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
  running.use(
    startController({
      ...common,
      watch: [own.offeredPaths, filterChanges(cells, isSeeking)],
      reconcile: seek,
    }),
  );
  running.defer(() => ending.abort());

  return {
    sought,
    warnings: () => exports.warnings(),
    prestart: prepareMounts(desk, own),
    handlers: bindHandlers(volumeHandlers, desk),
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}
