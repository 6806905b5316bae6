// Plans a restore: its volumes and their backups, its clients and its migrations.

import { randomBytes } from "node:crypto";
import { ApiError } from "../../../../api/contract/index.ts";
import type { RestorePlan } from "../../../../api/contract/storage/database-restores.ts";
import type { RouteRequest } from "../../../../api/server/handler.ts";
import { replacedDataKeptMs } from "../../../../model/state/backups/replaced-data.ts";
import type { Restore, RestoredData } from "../../../../model/state/backups/restore-record.ts";
import { isDeletedFirst } from "../../../../model/state/backups/restores.ts";
import { backupSpecOf } from "../../../../model/state/backups/volume-backups.ts";
import type { ClusterState } from "../../../../model/state/index.ts";
import { findNode } from "../../../volumes/io/find-volumes.ts";
import { findReadBlocker } from "../../../volumes/io/volume-locks.ts";
import { planServices } from "../../restore-plan/services.ts";
import type { BackupContext } from "../backup-peers.ts";
import { chooseData } from "./choose-data.ts";
import { keepsReplacedData } from "./describe-data.ts";

export type BeginRequest = RouteRequest<"beginRestore">;

export const noRestore: RestorePlan = { restore: null, isContinued: false, warnings: [] };

export async function planRestore(context: BackupContext, request: BeginRequest) {
  const { body, within } = request;
  const keeps = keepsReplacedData(context.state.get());
  const feature = body.deleteFirst
    ? "--delete-first"
    : body.scope && `Restoring a whole ${body.scope}`;
  if (feature && !keeps)
    throw new ApiError(
      "conflict",
      `${feature} requires Skein 0.7 on every node. Finish the upgrade first.`,
    );
  const chosen = await chooseData(context, request);
  if (chosen === undefined) return noRestore;
  const { store, data, scope, replaced, release, isAutomatic } = chosen;
  requireUnblocked(context, data, { stops: true });
  const isCopy = body.as !== undefined;
  const state = context.state.get();
  const { warnings, ...services } = planServices(state, store, {
    data,
    within,
    isCopy,
    replaced,
    returnsImages: release !== undefined || isAutomatic === true,
  });
  const undoes = replaced?.[0]?.id;
  const restore: Restore = {
    id: randomBytes(6).toString("hex"),
    // Higher than that of any earlier record, whose command may still be running.
    attempt: state.index,
    author: request.author,
    phase: "downloading",
    ...(body.replace && { mayReplace: true }),
    ...(store.isServer && { isServer: true }),
    ...(scope && { scope }),
    ...(undoes && { undoes }),
    ...(release && { release }),
    ...(isAutomatic && { isAutomatic }),
    // The return to a snapshot leaves a diverged one.
    ...(keeps && !body.snapshots && !body.deleteFirst && { keepMs: replacedDataKeptMs }),
    ...(body.deleteFirst && { deletesFirst: true }),
    data,
    ...services,
  };
  if (restore.deletesFirst) requireSavable(state, restore);
  return { restore, isContinued: false, warnings: [...chosen.warnings, ...warnings] };
}

function requireSavable(state: ClusterState, restore: Restore): void {
  const deleted = restore.data.filter((data) => isDeletedFirst(restore, data));
  if (deleted.length === 0)
    throw new ApiError(
      "invalid",
      "This restore needs no room beside present data. Leave out --delete-first.",
    );
  const unsaved = deleted.find(({ volume }) => backupSpecOf(state, volume) === undefined);
  if (unsaved !== undefined)
    throw new ApiError(
      "conflict",
      `--delete-first needs a backup of ${unsaved.volume}, whose backups are off. See: skein backup --status`,
    );
}

/** A lost cache has no files to replace, and maybe no node. */
export function isAbandoned({ isEmptied, hadData }: RestoredData): boolean {
  return isEmptied === true && !hadData;
}

export function requireUnblocked(
  context: BackupContext,
  data: readonly RestoredData[],
  { stops }: { readonly stops: boolean },
): void {
  for (const { volume, node } of data.filter((restored) => !isAbandoned(restored))) {
    const blocker = findReadBlocker(context, { volume, node: findNode(context, node).id, stops });
    if (blocker) throw new ApiError("conflict", `Cannot restore ${volume} now. ${blocker}`);
  }
}
