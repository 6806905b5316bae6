// The control loops that probe this node's storage and keep its storage records accurate.

import type { VolumeStore } from "../../agent/runtime/index.ts";
import {
  type Abortable,
  Cell,
  type Clock,
  type Controller,
  filterChanges,
  type Logger,
  type ReadableCell,
  startController,
  type Watchable,
} from "../../lib/index.ts";
import { selectIndex } from "../../lib/map-index.ts";
import { inheritsAnonymousVolumes, mountsOf } from "../../model/spec/index.ts";
import {
  listStorageToProbe,
  maxProbes,
  type NodeReport,
  type StorageProbe,
  sameValue,
  selectFromServices,
  tasksOnNode,
} from "../../model/state/index.ts";
import { groupOfVolume } from "../../model/state/replication/groups.ts";
import { listVolumesToKeep } from "../../model/state/volumes/kept-volumes.ts";
import { recordReadPaths } from "./read-path-guard.ts";
import { StorageGuard, type StorageGuardOptions } from "./storage-guard.ts";

/** A volume or directory that was created or deleted manually is noticed within this time. */
const resyncMs = 30_000;
/** Enough for a task to be placed again. After that an offer would only keep replicas together. */
const offerMs = 60_000;
/** Gathers the changes of a deploy, but is short, since a new volume is unprotected meanwhile. */
const keepDelayMs = 100;

const versionsWithStorage = selectFromServices(({ spec, version }) =>
  mountsOf(spec.template).length > 0 || inheritsAnonymousVolumes(spec) ? version : undefined,
);
const probeCounts = selectIndex(({ volumes = [] }: NodeReport) => volumes.length);

type Options = StorageGuardOptions & {
  readonly store: Pick<VolumeStore, "list"> | undefined;
  readonly isSettled: ReadableCell<boolean>;
  readonly isIncomplete: (volume: string) => boolean;
  /** Paths that this node has and another node lacks, with the monotonic time of the offer. */
  readonly offeredPaths: ReadableCell<ReadonlyMap<string, number>>;
  readonly clock: Clock;
  readonly logger: Logger;
};

/** Publishes probe results for the scheduler, and reconciles this node's storage records. */
export function startStorageControllers(options: Options) {
  const { self, state, observations, isSettled, offeredPaths, clock, logger } = options;
  const guard = new StorageGuard(options);
  const probes = new Cell<readonly StorageProbe[]>([]);
  const common = { resyncMs, retryMaxMs: 10_000, clock, logger };
  const running = new AsyncDisposableStack();
  const records = onChange(state, () => {
    const { storage, readPaths, volumeLocks } = state.get();
    return [storage, readPaths, volumeLocks];
  });
  // A new version of a service may follow a `mkdir`, so it refreshes the probes.
  const probeRequests = onChange(state, () => [
    ...listStorageToProbe(state.get()),
    versionsWithStorage(state.get()),
  ]);
  running.use(
    startController({
      ...common,
      failureMessage: "storage probes failed",
      watch: [records(), probeRequests(), offeredPaths],
      reconcile: async (pass) => {
        const found = await probeAll(options, pass);
        if (!sameValue(found, probes.get())) probes.set(found);
      },
    }),
  );
  const observed = onChange(observations, () => {
    const { reports } = observations.get();
    const tasks = reports.get(self)?.tasks ?? [];
    return [
      ...tasks.flatMap(({ phase, startFailures, holdsVolumes }) => [
        phase,
        startFailures,
        holdsVolumes,
      ]),
      // A pool that breaks or returns.
      ...(reports.get(self)?.replication?.pools.map(({ error }) => error) ?? []),
      // The probes of other nodes decide whether restored data is adopted.
      probeCounts(reports),
    ];
  });
  running.use(
    startController({
      ...common,
      failureMessage: "failed to update storage records",
      watch: [records(), probeRequests(), observed(), isSettled],
      reconcile: async ({ signal }) => {
        if (!isSettled.get()) return;
        const pass = { signal, allowsCached: true };
        try {
          await guard.reconcile(pass);
        } finally {
          await recordReadPaths(options, pass);
        }
      },
    }),
  );
  return { guard, probes, [Symbol.asyncDispose]: () => running.disposeAsync() };
}

/** Keeps the engine's prune commands from deleting the data that services use. */
export function startKeepingVolumes(
  options: Pick<Options, "self" | "state" | "observations" | "isSettled" | "clock" | "logger"> & {
    readonly store: Pick<VolumeStore, "keep">;
  },
): Controller {
  const { self, state, observations, isSettled, store, clock, logger } = options;
  const records = onChange(state, () => {
    const current = state.get();
    const { storage, volumeLocks, volumeGroups } = current;
    return [storage, volumeLocks, volumeGroups, versionsWithStorage(current)];
  });
  const tasks = onChange(state, () => [tasksOnNode(state.get(), self)]);
  // A volume is created just before its task starts.
  const phases = onChange(observations, () => {
    const statuses = observations.get().reports.get(self)?.tasks ?? [];
    return statuses.map(({ phase }) => phase);
  });
  /** An earlier run of the daemon may have kept some. */
  let mayKeepAny = true;
  return startController({
    watch: [records(), tasks(), phases(), isSettled],
    reconcile: async (pass) => {
      if (!isSettled.get()) return;
      const names = listVolumesToKeep(state.get(), self);
      if (names.length === 0 && !mayKeepAny) return;
      mayKeepAny = true;
      await store.keep(names, pass);
      mayKeepAny = names.length > 0;
    },
    delayMs: keepDelayMs,
    resyncMs,
    retryMaxMs: resyncMs,
    failureMessage: "cannot keep volumes from being pruned; will retry",
    clock,
    logger,
  });
}

/** Makes watchers of a source that only fire when one of the selected values has changed. */
export function onChange(source: Watchable, select: () => readonly unknown[]): () => Watchable {
  return () => {
    let last = select();
    return filterChanges([source], () => {
      const before = last;
      last = select();
      return before.length !== last.length || before.some((value, i) => value !== last[i]);
    });
  };
}

async function probeAll(options: Options, { signal }: Abortable): Promise<StorageProbe[]> {
  const { state, store, isIncomplete, offeredPaths, clock } = options;
  const names = [...listStorageToProbe(state.get())];
  const isPath = (name: string) => name.startsWith("/");
  const volumes = names.every(isPath) ? [] : ((await store?.list({ signal })) ?? []);
  const listed = new Set(volumes.map(({ name }) => name));
  const probes = new Map<string, StorageProbe>();
  for (const name of names) {
    const mayExist = listed.has(name) || groupOfVolume(state.get(), name);
    const isListed = mayExist && !isIncomplete(name);
    const probe = () => store?.probe(name, { signal, allowsCached: true });
    // A node cannot serve a path that it cannot read, and placement must not wait for it.
    const found = isPath(name)
      ? await probe()?.catch(() => undefined)
      : isListed
        ? await probe()
        : undefined;
    probes.set(name, {
      name,
      isThere: found !== undefined,
      ...(found?.isEmpty && { isEmpty: true }),
      ...(found?.shareId && { shareId: found.shareId }),
    });
  }
  signal.throwIfAborted();
  for (const [name, atMs] of offeredPaths.get()) {
    if (clock.monotonic() - atMs < offerMs)
      probes.set(name, { ...probes.get(name), name, isThere: true });
  }
  return [...probes.values()].slice(0, maxProbes);
}
