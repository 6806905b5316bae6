// The API handler for `skein audit`.

import type { RouteResponse } from "../../../api/contract/routes.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { checkQueryNamespace } from "../../../api/server/rbac/checks.ts";
import { isOwnRecord } from "../../../api/server/rbac/filters.ts";
import type { Scope } from "../../../api/server/rbac/scope.ts";
import { type Clock, deadline, raceAbort } from "../../../lib/index.ts";
import type { AuditGaps } from "./audit-gaps.ts";
import { auditView } from "./audit-view.ts";
import type { AuditWitness } from "./audit-witness.ts";

/** How long a request waits for the backfill, which continues afterwards. */
const patienceMs = 10_000;

type Deps = Pick<AuditWitness, "journal"> & { readonly gaps: AuditGaps; readonly clock: Clock };

export const auditHandlers: Handlers<"audit", Deps> = {
  listAudit: {
    permission: { role: "viewer", authorize: checkQueryNamespace, filter: filterAudit },
    handle: async (request, { journal, gaps, clock }) => {
      using limit = deadline(clock, { timeoutMs: patienceMs, signal: request.signal });
      // The response reports whether it is complete.
      await raceAbort(gaps.fill(), limit.signal).catch(() => undefined);
      return await auditView(journal, request);
    },
  },
};

function filterAudit(view: RouteResponse<"listAudit">, scope: Scope): RouteResponse<"listAudit"> {
  return { ...view, records: view.records.filter((record) => isOwnRecord(record, scope)) };
}
