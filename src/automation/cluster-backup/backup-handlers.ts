// API handlers that export the cluster's services and settings, and restore its storage records.

import type { RouteResponse } from "../../api/contract/routes.ts";
import { auditEntry, auditedCluster } from "../../api/server/audit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { anyRequest } from "../../api/server/rbac/checks.ts";
import { filterByNamespace } from "../../api/server/rbac/filters.ts";
import type { TokenScope } from "../../api/server/rbac/scope.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import { codeOf } from "../../lib/index.ts";
import { ownersOf } from "../../model/state/admission/owners.ts";
import { allAutomations } from "../../model/state/automation/records.ts";
import { listFinishedServices } from "../../model/state/backups/finished-services.ts";
import { clusterVersionOf } from "../../model/state/fsm/cluster-version.ts";
import { isPrivateRange } from "../../model/state/network/address-range.ts";
import { withFormerRoutes } from "../../model/state/network/legacy-former-routes.ts";
import { listSpecsToSave } from "../../model/state/releases/saved-specs.ts";
import { withUndeclaredProtection } from "../../model/state/volumes/recorded-settings.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import { exportStorage, restoreStorageRecords } from "./storage-backup.ts";

type Deps = FactsSource &
  Pick<NodeContext, "clock" | "state" | "submit"> & {
    readonly raft: Pick<NodeContext["raft"], "barrier">;
  };

export const backupHandlers: Handlers<"backup", Deps> = {
  backup: {
    // `skein export` reads this.
    permission: { role: "deploy", authorize: anyRequest, filter: filterBackup },
    audit: () => auditEntry("export", auditedCluster, "services"),
    handle: async ({ signal }, { raft, facts, clock }) => {
      const isConfirmed = await raft.barrier({ signal }).then(
        () => true,
        (error: unknown) => {
          if (codeOf(error) === "no_quorum") return false;
          throw error;
        },
      );
      const { clusterId, index, maxVoters = null, quotas } = facts().state;
      const { specs: saved, leftOut } = listSpecsToSave(facts().state);
      const specs = saved
        .map((spec) => withUndeclaredProtection(facts().state, spec))
        .map((spec) => withFormerRoutes(facts().state, spec));
      const finished = listFinishedServices(facts().state, saved);
      const objects = facts().state.objects?.size && { hasObjects: true };
      const automations = allAutomations(facts().state).length > 0 && { hasAutomations: true };
      const takenAt = formatIsoTime(clock.now());
      const owners = facts().state.owners && { owners: [...ownersOf(facts().state).values()] };
      const { restrictedNamespaces = [], revocations, limits, addresses } = facts().state;
      const settings = {
        ...(restrictedNamespaces.length > 0 && { restrictedNamespaces: [...restrictedNamespaces] }),
        ...(revocations && { revocations: [...revocations] }),
        ...(limits && { limits }),
        ...(addresses && isPrivateRange(addresses.range) && { privateRange: addresses.range }),
        ...(leftOut.length > 0 && { leftOut: [...leftOut] }),
        clusterVersion: clusterVersionOf(facts().state),
        finished,
        ...owners,
        ...objects,
        ...automations,
        maxVoters,
        quotas: Object.fromEntries(quotas),
      };
      const storage = exportStorage(facts().state);
      return { clusterId, index, takenAt, isConfirmed, services: specs, ...storage, ...settings };
    },
  },
  restoreStorage: {
    permission: { role: "admin" },
    audit: () => auditEntry("restore", auditedCluster, "storage records"),
    handle: restoreStorageRecords,
  },
};

function filterBackup(view: RouteResponse<"backup">, scope: TokenScope): RouteResponse<"backup"> {
  const quotas = Object.entries(view.quotas).filter(([namespace]) => scope.has(namespace));
  return {
    ...view,
    ...(view.owners && { owners: view.owners.filter(({ namespace }) => scope.has(namespace)) }),
    // Only an admin can restore them, and a restore with a deploy token records them again.
    restrictedNamespaces: undefined,
    revocations: undefined,
    limits: undefined,
    ...(view.groups && { groups: filterByNamespace(view.groups, scope) }),
    storage: view.storage
      .filter(({ namespace = null }) => scope.has(namespace))
      // The backups of a claim are an admin's settings. Those of a service are in its spec.
      .map(({ protection: _protection, ...record }) => ({
        ...record,
        ...(record.aliases && { aliases: filterByNamespace(record.aliases, scope) }),
        locations: record.locations.map((each) => ({
          ...each,
          users: each.users.filter((key) => scope.hasKey(key)),
        })),
      })),
    services: filterByNamespace(view.services, scope),
    finished: view.finished && filterByNamespace(view.finished, scope),
    leftOut: view.leftOut?.filter((key) => scope.hasKey(key)),
    quotas: Object.fromEntries(quotas),
  };
}
