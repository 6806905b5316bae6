// Finds the backup that a step of a restore reads.

import { ApiError } from "../../../../api/contract/index.ts";
import type { RouteRequest } from "../../../../api/server/handler.ts";
import {
  continueRestoreCommand,
  isDeletedFirst,
} from "../../../../model/state/backups/restores.ts";
import type { ClusterNode } from "../../../../model/state/index.ts";
import type { BackupContext } from "../backup-peers.ts";
import { fetchBackups, resolveAccess } from "../backup-requests.ts";
import type { Subject } from "./restore-files.ts";

type Request = RouteRequest<"runRestoreStep">;
type Place = Subject & { readonly node: ClusterNode };

/** Undefined if the step reads none. */
export async function findStepSource(context: BackupContext, request: Request, place: Place) {
  const { step, attempt, position } = request.body;
  const { restore, data } = place;
  const readsBackup =
    step === "download" || step === "replace" || (step === "load" && data.dump?.isSeparate);
  if (data.repository !== undefined && readsBackup)
    return await findBackup(context, request, place);
  if (step !== "revert" || !data.savedAs || !isDeletedFirst(restore, data)) return undefined;
  const own = { ...request, body: { step, attempt, position } };
  const saved = { ...data, ...data.savedAs, source: data.volume };
  // Only the node knows whether it has deleted anything, and it fails if it needs this.
  return await findBackup(context, own, { ...place, data: saved }).catch(() => undefined);
}

async function findBackup(context: BackupContext, { body, within, signal }: Request, place: Place) {
  const { restore, data, node } = place;
  const { source: volume, repository, id } = data;
  const access = resolveAccess(context, volume, body);
  if (access.repository !== repository)
    throw new ApiError(
      "invalid",
      `This restore reads ${repository}. Add its --from and its secret to: ${continueRestoreCommand(restore)}`,
      { reason: "no_backup" },
    );
  const all = await fetchBackups(context, { volume, access, within, node }, { signal });
  const backup = all.find((candidate) => candidate.id === id && candidate.volume === volume);
  if (backup !== undefined) return { access, backup };
  throw new ApiError("not_found", `${repository} no longer has backup ${id} of ${volume}.`);
}
