// Decides when the leader backs up the cluster's state: on request, on schedule and after changes.

import { CronRunner } from "../../features/volumes/cron-runner.ts";
import {
  type Abortable,
  backoffMs,
  type Controller,
  selectChanges,
  startController,
} from "../../lib/index.ts";
import type { BackupSpec } from "../../model/spec/storage/protection-spec.ts";
import type { ClusterState } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";

type Deps = Pick<NodeContext, "state" | "isLeader" | "clock" | "logger"> & {
  readonly parts: (state: ClusterState) => readonly unknown[];
  readonly digest: (state: ClusterState) => string;
  /** Takes a backup, and commits its status, also after a failure. */
  readonly backUp: (spec: BackupSpec, options: Abortable) => Promise<void>;
};

/** Lets a deploy finish, with the storage and certificates that follow from it. */
const debounceMs = 10_000;
/** The delay doubles with each backup of the last hour. That bounds both churn and retries. */
const spacing = { initialMs: 1_000, maxMs: 900_000 };
const hourMs = 3_600_000;

export function startBackupLoop(deps: Deps): Controller {
  const { state, isLeader, clock, logger } = deps;
  const cron = new CronRunner(clock);
  /** Monotonic times. */
  let recentMs: readonly number[] = [];
  let checkAtMs: number | undefined;
  let checked: readonly unknown[] = [];

  const run = async (spec: BackupSpec, { signal }: Abortable) => {
    recentMs = [...recentMs.slice(-20), clock.monotonic()];
    checkAtMs = undefined;
    checked = [];
    const superseded = new AbortController();
    using watching = new DisposableStack();
    for (const cell of [state, isLeader])
      watching.defer(
        cell.subscribe(() => {
          if (!isLeader.get() || state.get().clusterBackup?.spec !== spec) superseded.abort();
        }),
      );
    await deps.backUp(spec, { signal: AbortSignal.any([signal, superseded.signal]) });
  };

  const runIfChanged = async (spec: BackupSpec, options: Abortable) => {
    const parts = deps.parts(state.get());
    if (parts.every((part, i) => part === checked[i])) return;
    const nowMs = clock.monotonic();
    const count = recentMs.filter((atMs) => atMs > nowMs - hourMs).length;
    checkAtMs ??= Math.max(nowMs + debounceMs, (recentMs.at(-1) ?? 0) + backoffMs(count, spacing));
    if (nowMs < checkAtMs) return controller.wakeAfter(checkAtMs - nowMs);
    checkAtMs = undefined;
    checked = parts;
    if (deps.digest(state.get()) !== state.get().clusterBackup?.status?.digest)
      await run(spec, options);
  };

  const reconcile = async (options: Abortable) => {
    const { spec, status, requestedIndex = 0, isPaused } = state.get().clusterBackup ?? {};
    if (spec === undefined || isPaused || !isLeader.get())
      return await cron.runDue(new Map(), options);
    if (status === undefined || status.index < requestedIndex) return await run(spec, options);
    const job = {
      ...spec,
      lastRunMs: () => status.success?.atMs ?? status.sinceMs,
      run: (attempt: Abortable) => run(spec, attempt),
      onFailure: (error: string) => logger.warn({ error }, failureMessage),
    };
    await cron.runDue(new Map([["state", job]]), options);
    await runIfChanged(spec, options);
  };

  const failureMessage = "the backup of the cluster's state was interrupted";
  const controller = startController({
    watch: [isLeader, selectChanges(state, (now) => [now.clusterBackup, ...deps.parts(now)])],
    reconcile,
    resyncMs: 30_000,
    retryMaxMs: 60_000,
    failureMessage,
    clock,
    logger,
  });
  return controller;
}
