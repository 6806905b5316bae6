// API handlers that back up and restore Kubernetes objects. Neither decrypts a Secret's content.

import { ApiError } from "../../api/contract/problem.ts";
import { auditEntry, auditedCluster } from "../../api/server/audit.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { type PreviewDeps, previewVerdicts } from "../../features/services/review/verdicts.ts";
import { awaitsErasure } from "../../model/state/claims/claims.ts";
import { type ClusterState, serviceKeyOf } from "../../model/state/index.ts";
import { parseSealedKey } from "../../model/state/keys/sealed-key.ts";
import { exportObjects, toRestoreCommand } from "../../model/state/objects/object-backup.ts";
import type { SavedObject } from "../../model/state/objects/object-commands.ts";
import {
  describeObject,
  findObject,
  hasRecord,
  type ObjectName,
} from "../../model/state/objects/stored-object.ts";
import type { NodeContext } from "../../node/context.ts";
import { exportStorage } from "./storage-backup.ts";

type Deps = PreviewDeps &
  Pick<NodeContext, "clock" | "state" | "submit"> & {
    readonly raft: Pick<NodeContext["raft"], "barrier">;
    readonly trust: Pick<NodeContext["trust"], "activeRoot">;
    /** Seals the data key of a Secret for another public key. */
    readonly resealSecret: (secret: ObjectName, key: string, publicKey: string) => string;
    readonly addSavedClasses: (saved: SavedObject) => Promise<SavedObject>;
  };

export const objectBackupHandlers: Handlers<"objectBackup", Deps> = {
  backupObjects: {
    permission: { role: "admin" },
    audit: ({ body }) =>
      auditEntry("export", auditedCluster, "objects", !!body.publicKey && "with Secrets"),
    handle: async ({ body: { publicKey } }, { state, resealSecret }) => {
      const omitted: string[] = [];
      const objects = exportObjects(state.get()).flatMap((saved) => {
        const { object, record } = saved;
        if (record?.type !== "values" || record.sealedKey === undefined) return saved;
        if (publicKey)
          return {
            ...saved,
            record: { ...record, sealedKey: resealSecret(object, record.sealedKey, publicKey) },
          };
        omitted.push(describeObject(object));
        return [];
      });
      return { objects, omitted, ...exportStorage(state.get()) };
    },
  },
  restoreObjects: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { state, submit, raft, clock, trust } = deps;
      await raft.barrier(request);
      const missing = request.body.objects.filter((saved) => isMissing(state.get(), saved));
      const { generation, clusterPublicKey } = trust.activeRoot();
      if (!request.body.dryRun) for (const saved of missing) assertSealedTo(generation, saved);
      for (const saved of missing) {
        const complete = await deps.addSavedClasses(saved);
        const command = toRestoreCommand(state.get(), complete, clock.now());
        if (request.body.dryRun) await previewVerdicts(deps, [command], request);
        else await commit(submit, command, request);
      }
      return {
        created: missing.map(({ object }) => describeObject(object)),
        publicKey: clusterPublicKey,
        keyGeneration: generation,
      };
    },
  },
};

/** The key may have been rotated since the client sealed the Secret. */
function assertSealedTo(generation: number, { object, record }: SavedObject): void {
  if (record?.type !== "values" || record.sealedKey === undefined) return;
  if (parseSealedKey(record.sealedKey).generation === generation) return;
  const message = `Cannot restore ${describeObject(object)}: the cluster key was rotated. Restore again.`;
  throw new ApiError("conflict", message);
}

/** @throws ApiError if something else has the name. A claim, for one, would have other data. */
function isMissing(state: ClusterState, { object, record, spec }: SavedObject): boolean {
  const found = findObject(state, object);
  const wasReleased = record?.type === "volume" && record.isReleased;
  const isBeingErased = hasRecord(found, "volume") && awaitsErasure(found) && !wasReleased;
  if (found?.deletedAtMs !== undefined || isBeingErased)
    throw new ApiError(
      "conflict",
      `${describeObject(object)} is being deleted. Wait until it is gone, and restore again.`,
    );
  if (found && (found.uid === object.uid || found.kind === "Namespace")) return false;
  const service = spec && state.services.has(serviceKeyOf(spec)) && `Service ${serviceKeyOf(spec)}`;
  const rival = found ? describeObject(found) : service;
  if (!rival) return true;
  throw new ApiError(
    "conflict",
    `${rival} already exists, and is not the one in the backup. Restore into a new cluster, or delete it first.`,
  );
}
