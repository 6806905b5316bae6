// API handlers that list, cancel and retry queued changes.

import type { QueuedChangeView } from "../../api/contract/cluster/offline-queue.ts";
import type { RouteResponse } from "../../api/contract/routes.ts";
import { auditEntry } from "../../api/server/audit.ts";
import type { CallerContext, Handlers, RouteRequest } from "../../api/server/handler.ts";
import { anyRequest, unfiltered } from "../../api/server/rbac/checks.ts";
import { ForbiddenError, type TokenScope } from "../../api/server/rbac/scope.ts";
import { keepMessages } from "../../api/views/redact.ts";
import type { AuditRecord } from "../../model/state/index.ts";

/** The changes that wait for a quorum on this node. */
export type OfflineQueue = {
  views(): readonly QueuedChangeView[];
  /** @throws CodedError `not_found`, `conflict` */
  cancel(number: number): Promise<QueuedChangeView>;
  /**
   * Retries a change, and returns it if it is still queued. @throws CodedError `not_found`,
   * `conflict`
   */
  apply(number: number, options: CallerContext): Promise<QueuedChangeView | undefined>;
};

export const queueHandlers: Handlers<"offlineQueue", OfflineQueue> = {
  listIntents: {
    permission: {
      role: "viewer",
      authorize: anyRequest,
      filter: filterChanges,
      redact: keepMessages,
    },
    handle: async (_, queue) => [...queue.views()],
  },
  cancelIntent: {
    permission: { role: "deploy", authorize: checkOwnChange, filter: unfiltered },
    audit: (_, { number, change }) => auditEntry("cancel", queuedChangeObject(number), change),
    handle: ({ params }, queue) => queue.cancel(params.number),
  },
  applyIntent: {
    permission: { role: "deploy", authorize: checkOwnChange, filter: unfiltered },
    audit: ({ params }) => auditEntry("apply", queuedChangeObject(params.number)),
    handle: async ({ params, author, from, signal }, queue) => ({
      left: (await queue.apply(params.number, { author, from, signal })) ?? null,
    }),
  },
};

/** Change numbers are per node. The audit record identifies the node. */
export function queuedChangeObject(number: number): AuditRecord["object"] {
  return { kind: "change", name: String(number) };
}

/** Another author may be an admin, whose privileges the change would carry. */
function checkOwnChange(
  { params, author }: RouteRequest<"cancelIntent" | "applyIntent">,
  _scope: TokenScope,
  queue: OfflineQueue,
) {
  const queued = queue.views().find(({ number }) => number === params.number);
  if (queued === undefined || queued.author === author) return;
  throw new ForbiddenError(
    `Only an admin can apply or cancel change ${params.number}, because another user submitted it. Ask that user or an admin.`,
  );
}

function filterChanges(
  views: RouteResponse<"listIntents">,
  scope: TokenScope,
): RouteResponse<"listIntents"> {
  return views.filter(
    (view) =>
      scope.isWholeCluster ||
      (view.services.length > 0 && view.services.every((key) => scope.hasKey(key))),
  );
}
