// Starts volume management on a node: handlers, prestart hooks, locks and scheduled exports.

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { bindHandlers } from "../../../api/server/handler.ts";
import {
  type Abortable,
  assert,
  filterChanges,
  messageOf,
  startController,
  type TaskId,
  whenCell,
} from "../../../lib/index.ts";
import { lazy } from "../../../lib/lazy.ts";
import { repositoryOf } from "../../../model/spec/index.ts";
import { volumeOwnership } from "../../../model/state/admission/owners.ts";
import type { Ownership } from "../../../model/state/admission/resource.ts";
import {
  type DatabaseStart,
  findUnrecordedStart,
} from "../../../model/state/databases/database-start.ts";
import {
  type ClusterState,
  nodeName,
  storageOfTask,
  usesOfVolume,
} from "../../../model/state/index.ts";
import { recordsOf } from "../../../model/state/objects/stored-object.ts";
import { protectionOf } from "../../../model/state/replication/desired-groups.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { PrestartHook } from "../../../node/feature.ts";
import { podScratchPath, stagedCopiesPath } from "../../../node/paths.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import { taskEventFields } from "../../events/observed-task-events.ts";
import { serveSuccessorChecks, startDataChecks } from "../data-checks.ts";
import { startKeepingVolumes, startStorageControllers } from "../storage-controllers.ts";
import type { FillVolume } from "./fill-directory.ts";
import { listClusterVolumes, type VolumeContext } from "./find-volumes.ts";
import { LocalVolumes } from "./local-volumes.ts";
import { claimStorage, prepareMounts, refusal } from "./prepare-mounts.ts";
import { ScheduledExports } from "./scheduled-exports.ts";
import { serveSnapshotCopies } from "./snapshot-copy-handlers.ts";
import { storageHandlers } from "./storage-handlers.ts";
import type { VolumeDeps } from "./volume-deps.ts";
import { volumeHandlers } from "./volume-handlers.ts";
import { VolumeLocks } from "./volume-locks.ts";
import { serveVolumes } from "./volume-peers.ts";

/** An export may start up to this late. */
const resyncMs = 30_000;

export function startVolumes(
  context: NodeContext,
  events: EventRecorder,
  others: Pick<VolumeDeps, "beforeFilling" | "pools" | "findImage">,
) {
  const { self, state, paths, raft, logger, resources } = context;
  const recordEvent: VolumeDeps["recordEvent"] = (reason, name, message) =>
    events.note({
      reason,
      object: {
        kind: "volume",
        name,
        namespace:
          usesOfVolume(state.get(), name)[0]?.spec.namespace ??
          state.get().storage?.get(name)?.namespace,
      },
      node: nodeName(state.get(), self),
      message,
    });
  return resources.use(
    runVolumes({
      ...context,
      recordEvent,
      recordRefusal: ({ task, revision }, failure) =>
        events.note({
          reason: "StartFailed",
          object: taskEventFields(state.get(), task.id).object,
          revision,
          node: nodeName(state.get(), self),
          message: failure.message,
          failure,
        }),
      ...others,
      catchUp: (options) => raft.barrier(options),
      wasFormerDiskStale: (node, options) => context.diskCheck.wasFormerDiskStale(node, options),
      wasDiskEverStale: (options) => context.diskCheck.wasEverStale(options),
      dataDirectory: paths.data,
      logger: logger.child({ part: "volumes" }),
    }),
  );
}

/** Serves this node's volumes, releases abandoned locks, runs exports and monitors storage. */
export function runVolumes(base: Omit<VolumeDeps, "signal">) {
  const shutdown = new AbortController();
  const deps = { ...base, signal: shutdown.signal };
  const { state, observations, isLeader, isSettled, runtime, clock, logger } = deps;
  let hasPools = false;
  const loadPools = lazy(async () => {
    const [{ pools }, engine] = [deps, runtime.volumes];
    assert(pools && engine, "pools are used only with a replicator and a container engine");
    hasPools = true;
    const { startPooledStorage } = await import("./pools/start-pooled-storage.ts");
    const isIncomplete = (name: string): boolean => local.isIncomplete(name);
    return startPooledStorage({ ...deps, pools, engine, isIncomplete }, common);
  });
  const usesPools = () => hasPools || state.get().volumeGroups !== undefined;
  const local: LocalVolumes = new LocalVolumes(deps, {
    isInUse: usesPools,
    load: async () => (await loadPools()).volumes,
  });
  const store = runtime.volumes && local.store;
  const locks = new VolumeLocks(deps);
  const context: VolumeContext = { ...deps, locks, peers: serveVolumes(deps, local) };
  const exports = new ScheduledExports(context, local);

  const isLocked = () => state.get().volumeLocks !== undefined;
  const hasVolumeSettings = () =>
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
    signal: shutdown.signal,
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
      watch: [filterChanges(cells, hasVolumeSettings)],
      reconcile: (pass) => exports.runDue(pass),
    }),
  );
  const { guard, probes } = running.use(
    startStorageControllers({
      ...deps,
      store,
      isIncomplete: (name) => local.isIncomplete(name),
      offeredPaths: local.offeredPaths,
    }),
  );
  if (store) running.use(startKeepingVolumes({ ...deps, store }));
  const checkFiles = async (start: DatabaseStart, options: Abortable) => {
    if (store === undefined || runtime.images === undefined) return undefined;
    const { checkDatabaseFiles } = await import("./databases/check-database-files.ts");
    return await checkDatabaseFiles({ ...deps, store }, start, options);
  };
  const { dataChecks } = running.use(startDataChecks({ ...deps, checkFiles }));
  /** Checks a database's files before a changed image or mount is recorded for them. */
  const checkDatabase: PrestartHook = async (request, options) => {
    const start = findUnrecordedStart(state.get(), request.taskId);
    if (start === undefined) return request;
    // The request has the resolved variables, but may be for another container of the pod.
    const isServer = repositoryOf(request.template.image) === repositoryOf(start.server.image);
    const { environment } = request.template;
    const server = isServer ? { ...start.server, environment, variables: [] } : start.server;
    const problem = await checkFiles({ ...start, server }, options);
    if (problem !== undefined) throw refusal(`${problem.summary}. ${problem.remedy}`, problem);
    return request;
  };
  const loadPods = lazy(async () =>
    (await import("./pods/start-pod-storage.ts")).startPodStorage(deps, local, common),
  );
  const forPods =
    (hook: "resolveClaims" | "holdVolumes" | "bindPaths"): PrestartHook =>
    async (request, options) =>
      request.pod ? await (await loadPods())[hook](request, options) : request;
  const forPools =
    (hook: "awaitPools" | "mountPools"): PrestartHook =>
    async (request, options) =>
      store && (usesPools() || asksForPool(state.get(), request.taskId))
        ? await (await loadPools()).mounts[hook](request, options)
        : request;
  const hadPods = existsSync(podScratchPath(deps.dataDirectory));
  whenCell(state, (now) => hadPods || recordsOf(now, "volume").size > 0, deps)
    .then(loadPods, () => undefined)
    .catch((error: unknown) =>
      logger.error({ error: messageOf(error) }, "cannot start the storage of pods"),
    );
  removeLeftCopies(deps).catch((error: unknown) =>
    logger.warn({ error: messageOf(error) }, "cannot delete the copy of an interrupted backup"),
  );
  running.defer(() => shutdown.abort());
  const prepare = chain(forPools("awaitPools"), prepareMounts(context, local, guard));
  const fillVolume: FillVolume = async (...request) =>
    (await import("./fill-directory.ts")).fillFromDirectory(context, local)(...request);

  return {
    probes,
    dataChecks,
    checkSuccessor: serveSuccessorChecks({ ...deps, checkFiles }),
    warnings: () => exports.warnings(),
    prestart: chain(forPods("resolveClaims"), prepare),
    sandboxPrestart: chain(chain(forPods("holdVolumes"), prepare), forPools("mountPools")),
    claimStorage: chain(checkDatabase, claimStorage(context, guard)),
    bindPaths: chain(forPods("bindPaths"), forPools("mountPools")),
    store,
    context,
    local,
    fillVolume,
    loadReplicationHost: async () =>
      store ? (await loadPools()).host : (await import("./pools/volume-host.ts")).hostWithoutEngine,
    handlers: {
      ...bindHandlers(volumeHandlers, context),
      ...bindHandlers(storageHandlers, context),
      ...serveSnapshotCopies(context, fillVolume),
    },
    discoverOwners: (options: Abortable) => discoverOwners(context, options),
    [Symbol.asyncDispose]: () => running.disposeAsync(),
  };
}

/** Lists them at once, before this daemon can make a copy of its own. */
async function removeLeftCopies({ dataDirectory }: VolumeDeps): Promise<void> {
  const parent = stagedCopiesPath(dataDirectory);
  for (const name of existsSync(parent) ? readdirSync(parent) : []) {
    const { removeStaged } = await import("./databases/staging.ts");
    await removeStaged(join(parent, name));
  }
}

function asksForPool(state: ClusterState, id: TaskId): boolean {
  const task = state.tasks.get(id);
  const spec = task && state.services.get(task.service)?.spec;
  return (
    !!spec && storageOfTask(state, task).some((mount) => protectionOf(spec, mount).replication)
  );
}

function chain(first: PrestartHook, second: PrestartHook): PrestartHook {
  return async (request, options) => await second(await first(request, options), options);
}

const ownerLabels = ["skein.namespace", "com.docker.compose.project", "com.docker.stack.namespace"];

/** The owners of volumes according to the labels that Skein, Compose or Swarm created them with. */
async function discoverOwners(
  context: VolumeContext,
  options: Abortable,
): Promise<readonly Ownership[]> {
  const { volumes } = await listClusterVolumes(context, {}, options);
  return volumes.flatMap(({ name, originalOf, kind, labels }): Ownership | [] => {
    if (originalOf !== undefined) return [];
    if (kind === "directory") return { kind: "volume", name, namespace: null };
    const namespace = ownerLabels.map((label) => labels[label]).find(Boolean);
    return namespace === undefined ? [] : volumeOwnership(name, namespace);
  });
}
