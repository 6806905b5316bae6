// Takes the snapshots and backups that updates of this node's databases wait for, and lets them expire.

import { rejectionError } from "../../api/contract/problem.ts";
import { selectChanges } from "../../lib/cell.ts";
import type { ExpiryClock } from "../../lib/expiry-clock.ts";
import {
  type Abortable,
  backoffMs,
  type Controller,
  messageOf,
  startController,
  whenCell,
} from "../../lib/index.ts";
import type { CommandOf } from "../../model/state/apply-result.ts";
import { maxBackupErrorLength } from "../../model/state/backups/backup-status.ts";
import {
  type RestorePoint,
  restorePointKeptMs,
} from "../../model/state/databases/database-record.ts";
import {
  type DueRestorePoint,
  listDueRestorePoints,
} from "../../model/state/databases/restore-points.ts";
import type { NodeContext } from "../../node/context.ts";

const retry = { initialMs: 5_000, maxMs: 300_000 };

/** Nothing deletes the copy until it is disposed. */
export type Copy = Pick<RestorePoint, "id" | "atMs"> & Disposable;

type Deps = Pick<NodeContext, "self" | "state" | "submit" | "clock" | "logger"> & {
  readonly expiryClock: Pick<ExpiryClock, "now">;
  readonly takeCopy: (due: DueRestorePoint, options: Abortable) => Promise<Copy>;
};

/** `atMs` is monotonic. */
type Retry = { readonly failures: number; readonly atMs: number };

export function startRestorePoints(deps: Deps): Controller {
  const { self, state, clock, logger } = deps;
  /** A change of the service or a backup that has succeeded gives another key, and ends the backoff. */
  const listDue = () =>
    [...state.get().services.values()].flatMap((service) =>
      listDueRestorePoints(state.get(), service)
        .filter(({ location }) => location.nodeId === self)
        .map((due) => ({
          due,
          key: `${due.name} ${service.version} ${due.location.backup?.success?.id}`,
        })),
    );
  const retries = new Map<string, Retry>();
  const controller = startController({
    watch: [
      selectChanges(state, (now) => [
        now.services,
        now.storage,
        now.volumeGroups,
        now.clusterBackup,
      ]),
    ],
    reconcile: async (pass) => {
      await expire(deps, pass);
      // A snapshot takes a moment, and must not wait for an upload.
      const all = listDue().sort((a, b) => b.due.kind.localeCompare(a.due.kind));
      for (const key of retries.keys()) {
        if (!all.some((each) => each.key === key)) retries.delete(key);
      }
      const next = all.find(({ key }) => (retries.get(key)?.atMs ?? 0) <= clock.monotonic());
      if (next !== undefined) {
        const failures = retries.get(next.key)?.failures ?? 0;
        await attempt(deps, next.due, pass);
        const atMs = clock.monotonic() + backoffMs(failures, retry);
        retries.set(next.key, { failures: failures + 1, atMs });
        controller.wake();
      } else if (retries.size > 0) {
        const atMs = Math.min(...retries.values().map((each) => each.atMs));
        controller.wakeAfter(atMs - clock.monotonic());
      }
    },
    resyncMs: 3_600_000,
    retryMaxMs: 30_000,
    failureMessage: "cannot record the copy of a database before its update",
    clock,
    logger,
  });
  return controller;
}

async function attempt(deps: Deps, due: DueRestorePoint, options: Abortable): Promise<void> {
  const { name, kind, image } = due;
  const { index } = deps.state.get();
  let copy: Copy;
  try {
    copy = await deps.takeCopy(due, options);
  } catch (cause) {
    options.signal.throwIfAborted();
    const error = messageOf(cause).slice(0, maxBackupErrorLength);
    deps.logger.warn({ volume: name, error }, `the ${kind} before an update failed`);
    return await record(deps, name, { image, index, error }, options);
  }
  using held = copy;
  await record(deps, name, { image, index, kind, id: held.id, atMs: held.atMs }, options);
}

async function expire(deps: Deps, options: Abortable): Promise<void> {
  const untilMs = deps.expiryClock.now() - restorePointKeptMs;
  for (const [name, { locations }] of deps.state.get().storage ?? []) {
    const point = locations
      .filter(({ nodeId }) => nodeId === deps.self)
      .map(({ database }) => database?.restorePoint)
      .find((each) => each?.isUpdateComplete && each.atMs < untilMs);
    if (point !== undefined) await record(deps, name, { expired: point.id }, options);
  }
}

async function record(
  { self, state, submit }: Deps,
  name: string,
  result: CommandOf<"record_restore_point">["result"],
  options: Abortable,
): Promise<void> {
  const outcome = await submit(
    { kind: "record_restore_point", name, nodeId: self, result },
    options,
  );
  if (outcome.kind === "accepted")
    await whenCell(state, ({ index }) => index >= outcome.index, options);
  // After a stale result, the state says whether another copy is due.
  else if (outcome.code !== "stale") throw rejectionError(outcome);
}
