// API handlers that back up and restore Kubernetes objects. Neither decrypts a Secret's content.

import { ApiError } from "../../api/contract/problem.ts";
import { auditEntry, auditedCluster } from "../../api/server/audit.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import type { Comparison } from "../../lib/outline.ts";
import { isDispensable } from "../../model/spec/releases/dispensable.ts";
import { outlineFor } from "../../model/spec/releases/frozen-releases.ts";
import { awaitsErasure } from "../../model/state/claims/claims.ts";
import { clusterVersionOf, restrictionsMinVersion } from "../../model/state/fsm/cluster-version.ts";
import { compareWithClusterVersion } from "../../model/state/fsm/version-gate.ts";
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
import { isRestrictedRecord } from "../../model/state/routes/record-restrictions.ts";
import type { NodeContext } from "../../node/context.ts";
import { type PreviewDeps, previewVerdicts } from "./review/verdicts.ts";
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
    forLegacyClient: (backup, release) => {
      const outline = outlineFor(release, "backup", "objects");
      const objects = backup.objects.map((saved) => {
        const readable = withoutDispensable(saved, outline.compare(saved));
        if (readable !== undefined) return readable;
        const lost = isRestrictedRecord(saved.record) ? "restrictions" : "newer settings";
        const message = `This CLI would back up the ${describeObject(saved.object)} without its ${lost}. Upgrade the CLI.`;
        throw new ApiError("conflict", message);
      });
      return { ...backup, objects };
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
      const storesClasses = clusterVersionOf(state.get()) >= restrictionsMinVersion;
      for (const saved of missing) {
        const complete = storesClasses ? await deps.addSavedClasses(saved) : saved;
        const full = toRestoreCommand(state.get(), complete, clock.now());
        // During an upgrade, the version gate refuses an object that cannot do without newer fields.
        const command =
          withoutDispensable(full, compareWithClusterVersion(full, state.get())) ?? full;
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

/** A CLI before 0.4 names no generation, so voters would try the wrong key on its Secrets. */
function assertSealedTo(generation: number, { object, record }: SavedObject): void {
  if (record?.type !== "values" || record.sealedKey === undefined) return;
  if (parseSealedKey(record.sealedKey).generation === generation) return;
  const message = `Cannot restore ${describeObject(object)}: the cluster key was rotated. Restore again, with a CLI as new as the cluster.`;
  throw new ApiError("conflict", message);
}

/** An object as an earlier release can hold it, or undefined if it would lose what matters. */
function withoutDispensable<Saved extends Pick<SavedObject, "record">>(
  saved: Saved,
  { known, unknown }: Comparison<Saved>,
): Saved | undefined {
  if (unknown.length === 0) return saved;
  // A restricted class is a restriction, although other classes are dispensable.
  const losesRestriction = isRestrictedRecord(saved.record) && !isRestrictedRecord(known?.record);
  return unknown.every(isDispensable) && !losesRestriction ? known : undefined;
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
