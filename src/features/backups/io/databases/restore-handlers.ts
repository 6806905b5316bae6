// API handlers for the restore of a database.

import { auditEntry } from "../../../../api/server/audit.ts";
import type { Handlers } from "../../../../api/server/handler.ts";
import { checkRestoreAccess } from "../../../../api/server/rbac/admission.ts";
import { unfiltered } from "../../../../api/server/rbac/checks.ts";
import type { TokenScope } from "../../../../api/server/rbac/scope.ts";
import { findRestoreRecord } from "../../../../model/state/backups/restores.ts";
import type { BackupContext } from "../backup-peers.ts";
import { authorizeBackupAccess, filterStep } from "../volume-backup-handlers.ts";

const load = () => import("./restore-requests.ts");

export const databaseRestoreHandlers: Handlers<"databaseRestores", BackupContext> = {
  beginRestore: {
    permission: {
      role: "deploy",
      authorize: (request, scope) => {
        authorize(request, scope);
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
        ...restore.data.map(
          ({ repository, id, source, node }) =>
            `from ${repository ? "backup" : "snapshot"} ${id} of ${source} on ${node}`,
        ),
        isContinued ? "continue" : restore.data.some(({ hadData }) => hadData) && "replace",
      ),
    handle: async (request, context) => await (await load()).beginRestore(context, request),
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
};

/** A token may work on an unfinished restore only if it could have begun it. */
function authorize(request: Parameters<typeof authorizeBackupAccess>[0], scope: TokenScope): void {
  authorizeBackupAccess(request, scope);
  const restore = findRestoreRecord(scope.facts.state, request.body.as ?? request.params.volume);
  if (restore !== undefined) checkRestoreAccess(scope, restore);
}
