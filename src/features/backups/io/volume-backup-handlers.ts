// API handlers that list, make and restore the off-site backups of volumes.

import type { BackupSource, BackupStep } from "../../../api/contract/storage/volume-backups.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { checkVolumeOwnership } from "../../../api/server/rbac/admission.ts";
import { unfiltered } from "../../../api/server/rbac/checks.ts";
import { filterServiceKeys } from "../../../api/server/rbac/filters.ts";
import { ForbiddenError, type TokenScope } from "../../../api/server/rbac/scope.ts";
import { checkOwnStorage } from "../../volumes/io/storage-handlers.ts";
import type { BackupContext } from "./backup-peers.ts";

const load = () => import("./backup-requests.ts");

export const volumeBackupHandlers: Handlers<"volumeBackups", BackupContext> = {
  listVolumeBackups: {
    permission: { role: "deploy", authorize: authorizeBackupAccess, filter: unfiltered },
    audit: "none",
    handle: async (request, context) => await (await load()).listBackups(context, request),
  },
  backupVolume: {
    permission: { role: "deploy", authorize: authorizeBackupAccess, filter: filterStep },
    audit: ({ params, body }) =>
      auditEntry("backup", { kind: "volume", name: params.volume }, !!body.init && "init"),
    async *handle(request, context) {
      yield* (await load()).backUpVolume(context, request);
    },
  },
  backupAllData: {
    permission: { role: "admin" },
    audit: () => auditEntry("backup", { kind: "cluster", name: "cluster" }, "data"),
    async *handle(request, context) {
      yield* (await import("./back-up-all.ts")).backUpAllData(context, request);
    },
  },
  inspectData: {
    permission: { role: "admin" },
    audit: "none",
    handle: async (request, context) =>
      await (await import("./inspect-data.ts")).inspectData(context, request),
  },
  restoreVolumeBackup: {
    permission: { role: "deploy", authorize: authorizeBackupAccess, filter: filterStep },
    audit: ({ params, body }, { volume, node, backup, presentData }) =>
      !body.dryRun &&
      auditEntry(
        "restore",
        { kind: "volume", name: volume },
        `from backup ${backup?.id} of ${params.volume} on ${node}`,
        !!presentData && "replace",
      ),
    async *handle(request, context) {
      yield* (await load()).restoreBackup(context, request);
    },
  },
};

type Request = {
  readonly params: { readonly volume: string };
  readonly body: BackupSource & {
    readonly as?: string | undefined;
    readonly init?: boolean | undefined;
  };
};

export function authorizeBackupAccess(
  { params: { volume }, body }: Request,
  scope: TokenScope,
): void {
  for (const name of [volume, body.as ?? volume]) checkDataOwnership(scope, name);
  checkRepositoryChoice(body);
}

export function checkRepositoryChoice(body: Request["body"]): void {
  if ((body.from ?? body.secret ?? body.credentials) === undefined && !body.init) return;
  throw new ForbiddenError(
    "Only an admin may choose or replace a backup repository. Use the volume's own, or ask an admin.",
  );
}

function checkDataOwnership(scope: TokenScope, name: string): void {
  if (name.includes("/")) checkOwnStorage({ body: { name } }, scope);
  else checkVolumeOwnership(scope, name);
}

export function filterStep(step: BackupStep, scope: TokenScope): BackupStep {
  return { ...step, ...(step.services && { services: filterServiceKeys(step.services, scope) }) };
}
