// API handlers for protected volumes. Their code is loaded with the first request.

import { auditEntry } from "../../../api/server/audit.ts";
import type { AuditAction } from "../../../api/server/audit-actions.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { checkOwnership } from "../../../api/server/rbac/admission.ts";
import { anyRequest, unfiltered } from "../../../api/server/rbac/checks.ts";
import { filterServiceKeys } from "../../../api/server/rbac/filters.ts";
import type { TokenScope } from "../../../api/server/rbac/scope.ts";
import { mask } from "../../../model/reasons/mask.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import type { RequestDeps } from "../requests/request-deps.ts";

const views = () => import("../../../api/views/protected-volumes.ts");
const operations = () => import("../requests/operations.ts");
const snapshots = () => import("../requests/snapshots.ts");

type VolumeRequest = { readonly params: { readonly volume: string } };

const groupOwner = { role: "deploy", authorize: checkOwnGroup, filter: unfiltered } as const;

export const replicationHandlers: Handlers<"replication", RequestDeps> = {
  listProtectedVolumes: {
    permission: {
      role: "viewer",
      authorize: anyRequest,
      filter: (rows, scope) => {
        const isVisible = (name: string) => scope.mayUse({ kind: "volume", name });
        return rows
          .filter(({ name }) => isVisible(name))
          .map((row) => ({
            ...row,
            services: filterServiceKeys(row.services, scope),
            groupedWith: row.groupedWith.filter(isVisible),
            // The error of a backup may quote the output of its command.
            ...(row.backup?.message &&
              !scope.canReadValues && { backup: { ...row.backup, message: mask } }),
          }));
      },
    },
    handle: async (_, { facts }) => (await views()).protectedVolumeViews(facts()),
  },
  moveVolume: {
    permission: groupOwner,
    audit: (request) => audit("move", request, `to ${request.body.to}`),
    handle: async (request, deps) => await (await operations()).beginMove(deps, request),
  },
  failOverVolume: {
    permission: groupOwner,
    audit: (request, { from, to }) =>
      !request.body.dryRun &&
      audit(
        "failover",
        request,
        `from ${from} to ${to}`,
        !!request.body.acceptLoss && "accept loss",
        !!request.body.primaryIsOff && "primary is off",
      ),
    handle: async (request, deps) => await (await operations()).beginFailover(deps, request),
  },
  restoreVolume: {
    permission: groupOwner,
    audit: (request) =>
      !request.body.dryRun && audit("restore", request, `snapshot ${request.body.snapshot}`),
    handle: async (request, deps) => await (await operations()).beginRestore(deps, request),
  },
  unpoolVolume: {
    permission: groupOwner,
    audit: (request) => !request.body.dryRun && audit("unpool", request),
    handle: async (request, deps) => await (await operations()).beginUnpool(deps, request),
  },
  abortVolumeOperation: {
    permission: groupOwner,
    audit: (request) => audit("abort", request),
    handle: async (request, deps) => await (await operations()).abortOperation(deps, request),
  },
  listSnapshots: {
    permission: {
      role: "viewer",
      authorize: (request, scope) => {
        if (!scope.mayUse({ kind: "volume", name: request.params.volume }))
          checkOwnGroup(request, scope);
      },
      filter: unfiltered,
    },
    handle: async (request, deps) => await (await snapshots()).listSnapshots(deps, request),
  },
  takeSnapshot: {
    permission: groupOwner,
    audit: (request, { id }) => audit("snapshot", request, `take ${id}`),
    handle: async (request, deps) => await (await snapshots()).takeSnapshot(deps, request),
  },
  removeSnapshot: {
    permission: groupOwner,
    audit: (request) => audit("snapshot", request, `remove ${request.params.snapshot}`),
    handle: async (request, deps) => await (await snapshots()).removeSnapshot(deps, request),
  },
};

/** A change affects every volume in the pool. */
function checkOwnGroup({ params: { volume } }: VolumeRequest, scope: TokenScope): void {
  for (const name of [volume, ...(groupOfVolume(scope.state, volume)?.volumes ?? [])])
    checkOwnership(scope, { kind: "volume", name });
}

function audit(action: AuditAction, { params }: VolumeRequest, ...details: (string | false)[]) {
  return auditEntry(action, { kind: "volume", name: params.volume }, ...details);
}
