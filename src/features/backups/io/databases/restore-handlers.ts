// API handlers for restores, and for the data that they have replaced.

import { ApiError } from "../../../../api/contract/index.ts";
import { rejectionError } from "../../../../api/contract/problem.ts";
import { auditEntry } from "../../../../api/server/audit.ts";
import type { Handlers } from "../../../../api/server/handler.ts";
import { checkRestoreAccess, checkSpec } from "../../../../api/server/rbac/admission.ts";
import { unfiltered } from "../../../../api/server/rbac/checks.ts";
import type { TokenScope } from "../../../../api/server/rbac/scope.ts";
import { listReplacedData } from "../../../../model/state/backups/replaced-data.ts";
import type { Restore, RestoredData } from "../../../../model/state/backups/restore-record.ts";
import { findNamedRestore, findRestoreRecord } from "../../../../model/state/backups/restores.ts";
import { findRestorePoint } from "../../../../model/state/restore-points/progress.ts";
import type { BackupContext } from "../backup-peers.ts";
import {
  authorizeBackupAccess,
  checkRepositoryChoice,
  filterStep,
} from "../volume-backup-handlers.ts";

const load = () => import("./restore-requests.ts");

export const databaseRestoreHandlers: Handlers<"databaseRestores", BackupContext> = {
  beginRestore: {
    permission: {
      role: "deploy",
      authorize: (request, scope) => {
        if (request.body.scope === undefined) authorize(request, scope);
        else authorizeScope(request, scope);
        if (request.body.upgrade) checkSpec(scope, request.body.upgrade);
        for (const { volume } of request.body.snapshots ?? [])
          authorize({ params: { volume }, body: {} }, scope);
      },
      filter: (plan, scope) => {
        if (plan.restore !== null) checkRestoreAccess(scope, plan.restore);
        return plan;
      },
    },
    audit: ({ params, body }, { restore, isContinued }) =>
      !body.dryRun &&
      restore !== null &&
      auditEntry(
        "restore",
        { kind: "volume", name: body.as ?? params.volume },
        ...restore.data.map((data) => describeSource(restore, data)),
        isContinued ? "continue" : restore.data.some(({ hadData }) => hadData) && "replace",
      ),
    handle: async (request, context) => {
      const { upgrade } = request.body;
      if (upgrade === undefined) return await (await load()).beginRestore(context, request);
      const { beginUpgrade } = await import("../upgrade/begin-upgrade.ts");
      return await beginUpgrade(context, request, upgrade);
    },
  },
  advanceRestore: {
    permission: {
      role: "deploy",
      authorize: ({ params }, scope) => authorize({ params, body: {} }, scope),
      filter: unfiltered,
    },
    audit: ({ params, body }) =>
      body.phase === "reverting" &&
      auditEntry("abort", { kind: "volume", name: params.volume }, "restore"),
    handle: async (request, context) => await (await load()).advanceRestore(context, request),
  },
  runRestoreStep: {
    permission: { role: "deploy", authorize, filter: filterStep },
    audit: ({ params, body }) =>
      body.step === "load" &&
      auditEntry("restore", { kind: "volume", name: params.volume }, "load the dump"),
    async *handle(request, context) {
      yield* (await load()).runRestoreStep(context, request);
    },
  },
  removeReplacedData: {
    permission: {
      role: "deploy",
      authorize: ({ params }, scope) => authorizeBackupAccess({ params, body: {} }, scope),
      filter: unfiltered,
    },
    audit: ({ params }) =>
      auditEntry("snapshot", { kind: "volume", name: params.volume }, `remove ${params.id}`),
    handle: async (request, { state, submit, catchUp }) => {
      const { volume, id } = request.params;
      await catchUp(request);
      const point = findRestorePoint(state.get(), id);
      if (point?.data.some((saved) => saved.volume === volume)) {
        const { namespace } = point;
        const outcome = await submit({ kind: "drop_restore_point", namespace, id }, request);
        if (outcome.kind === "rejected") throw rejectionError(outcome);
        return {};
      }
      const copies = listReplacedData(state.get()).filter(
        (replaced) => replaced.id === id && replaced.volume === volume,
      );
      if (copies.length === 0)
        throw new ApiError(
          "not_found",
          `${volume} has no replaced data ${id}. See: skein volume snapshots ${volume}`,
        );
      for (const { node } of copies) {
        const outcome = await submit({ kind: "drop_replaced_data", id, volume, node }, request);
        if (outcome.kind === "rejected") throw rejectionError(outcome);
      }
      return {};
    },
  },
};

/** The volumes are checked when they are known: in the plan, and when it is recorded. */
function authorizeScope(
  { params, body }: Parameters<typeof authorizeBackupAccess>[0],
  scope: TokenScope,
): void {
  for (const name of [params.volume, body.as ?? params.volume])
    scope.requireNamespace(name.split("/")[0] ?? name);
  checkRepositoryChoice(body);
  const restore = findNamedRestore(scope.facts.state, body.as ?? params.volume, true);
  if (restore !== undefined) checkRestoreAccess(scope, restore);
}

/** A token may work on an unfinished restore only if it could have begun it. */
function authorize(request: Parameters<typeof authorizeBackupAccess>[0], scope: TokenScope): void {
  authorizeBackupAccess(request, scope);
  const restore = findRestoreRecord(scope.facts.state, request.body.as ?? request.params.volume);
  if (restore !== undefined) checkRestoreAccess(scope, restore);
}

function describeSource({ upgrade }: Restore, data: RestoredData): string {
  const { repository, id, source, node, isEmptied, point } = data;
  if (upgrade) return `upgrade PostgreSQL in ${source} on ${node}`;
  if (isEmptied) return `empty ${source} on ${node}`;
  const local = point === undefined ? "snapshot" : "restore point";
  return `from ${repository ? "backup" : local} ${id} of ${source} on ${node}`;
}
