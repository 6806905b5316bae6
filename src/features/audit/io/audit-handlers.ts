// The API handler for `skein audit`.

import type { RouteResponse } from "../../../api/contract/routes.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { checkQueryNamespace } from "../../../api/server/rbac/checks.ts";
import { isOwnRecord } from "../../../api/server/rbac/filters.ts";
import type { TokenScope } from "../../../api/server/rbac/scope.ts";
import { type Clock, deadline, raceAbort } from "../../../lib/index.ts";
import type { AuditBackfill } from "./audit-backfill.ts";
import type { AuditJournalWriter } from "./audit-journal-writer.ts";
import { queryAuditLog } from "./audit-view.ts";

/** How long a request waits for the backfill, which continues afterwards. */
const backfillWaitMs = 10_000;

type Deps = Pick<AuditJournalWriter, "journal"> & {
  readonly backfill: AuditBackfill;
  readonly clock: Clock;
};

export const auditHandlers: Handlers<"audit", Deps> = {
  listAudit: {
    permission: { role: "viewer", authorize: checkQueryNamespace, filter: filterAudit },
    handle: async (request, { journal, backfill, clock }) => {
      using limit = deadline(clock, { timeoutMs: backfillWaitMs, signal: request.signal });
      // The response reports whether it is complete.
      await raceAbort(backfill.fill(), limit.signal).catch(() => undefined);
      return await queryAuditLog(journal, request);
    },
  },
};

function filterAudit(
  view: RouteResponse<"listAudit">,
  scope: TokenScope,
): RouteResponse<"listAudit"> {
  return { ...view, records: view.records.filter((record) => isOwnRecord(record, scope)) };
}
