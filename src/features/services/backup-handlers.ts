// API handlers that export the cluster's services and settings, and restore its storage records.

import { ApiError } from "../../api/contract/problem.ts";
import type { RouteResponse } from "../../api/contract/routes.ts";
import { auditEntry, auditedCluster } from "../../api/server/audit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { anyRequest } from "../../api/server/rbac/checks.ts";
import { filterByNamespace } from "../../api/server/rbac/filters.ts";
import type { TokenScope } from "../../api/server/rbac/scope.ts";
import { formatIsoTime } from "../../lib/format-time.ts";
import { codeOf } from "../../lib/index.ts";
import { formatPart, pathEndsWith } from "../../lib/outline.ts";
import { listVariants, withImageOf } from "../../model/spec/images/platform-images.ts";
import type { ServiceSpec, TaskTemplate } from "../../model/spec/index.ts";
import { isDispensable } from "../../model/spec/releases/dispensable.ts";
import { type FrozenRelease, outlineFor } from "../../model/spec/releases/frozen-releases.ts";
import { ownersOf } from "../../model/state/admission/owners.ts";
import { serviceKeyOf } from "../../model/state/index.ts";
import { findSpecToSave } from "../../model/state/migrations.ts";
import { isPrivateRange } from "../../model/state/network/address-range.ts";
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
      const { clusterId, index, services, maxVoters = null, quotas } = facts().state;
      const specs = [...services.values()]
        .filter(({ spec }) => spec.owner === undefined)
        .map((service) =>
          withUndeclaredProtection(facts().state, findSpecToSave(services, service)),
        );
      const objects = facts().state.objects?.size && { hasObjects: true };
      const automations = facts().state.automations && { hasAutomations: true };
      const takenAt = formatIsoTime(clock.now());
      const owners = facts().state.owners && { owners: [...ownersOf(facts().state).values()] };
      const { restrictedNamespaces = [], limits, addresses } = facts().state;
      const settings = {
        ...(restrictedNamespaces.length > 0 && { restrictedNamespaces: [...restrictedNamespaces] }),
        ...(limits && { limits }),
        ...(addresses && isPrivateRange(addresses.range) && { privateRange: addresses.range }),
        ...owners,
        ...objects,
        ...automations,
        maxVoters,
        quotas: Object.fromEntries(quotas),
      };
      const storage = exportStorage(facts().state);
      return { clusterId, index, takenAt, isConfirmed, services: specs, ...storage, ...settings };
    },
    forLegacyClient: (backup, release) => {
      // Without its owner, a repository only needs an admin's approval again.
      const kinds = outlineFor(release, "backup", "owners", "kind");
      const owners = backup.owners?.filter(({ kind }) => kinds.allows(kind));
      const services = backup.services.map(withoutLookedUpPlatforms);
      const view = { ...backup, services, ...(owners && { owners }) };
      // A backup is submitted again, so dropping fields would lose settings.
      const subject = findUnreadable(view, release) ?? findUnreadableSetting(view, release);
      if (subject === undefined) return view;
      throw new ApiError(
        "conflict",
        `${subject} that Skein ${release.name} cannot read. Upgrade this client; other programs must send a User-Agent header.`,
      );
    },
  },
  restoreStorage: {
    permission: { role: "admin" },
    audit: () => auditEntry("restore", auditedCluster, "storage records"),
    handle: restoreStorageRecords,
  },
};

/**
 * The platforms of a single image are no setting: a deploy looks them up in the image. A table with
 * several images stays, since the other variants of a build cannot be found again.
 */
function withoutLookedUpPlatforms(spec: ServiceSpec): ServiceSpec {
  const strip = <Container extends Pick<TaskTemplate, "image" | "platformImages">>(
    container: Container,
  ) =>
    listVariants(container).length > 1
      ? container
      : withImageOf(container, { image: container.image });
  const template = strip(spec.template);
  const { pod } = template;
  return {
    ...spec,
    template: pod ? { ...template, pod: { ...pod, others: pod.others.map(strip) } } : template,
  };
}

function findUnreadable(
  { services, storage, groups, hasObjects }: RouteResponse<"backup">,
  release: FrozenRelease,
): string | undefined {
  const service = services.find((spec) => !release.spec.allows(spec));
  if (service) return `Service ${serviceKeyOf(service)} has settings`;
  if (hasObjects && !release.backup.at("objects")) return "The cluster has Kubernetes objects";
  const groupOutline = release.backup.at("groups");
  if (groups && !groupOutline) return "The cluster has volumes with snapshots";
  // The outcome of a group's last operation is no setting.
  const group = groups?.find((group) => !groupOutline?.allows({ ...group, outcome: undefined }));
  if (group) return `Volume ${group.volumes[0]} has settings`;
  const record = storage?.find((record) => hasUnreadableSettings(record, release));
  return record && `Volume ${record.name} has settings`;
}

/** The fields of a backup that {@link findUnreadableSetting} does not compare. */
const uncomparedFields: ReadonlySet<string> = new Set([
  // `findUnreadable` has compared these.
  ...["services", "storage", "groups"],
  // These describe the response, and are no settings.
  ...["clusterId", "index", "takenAt", "isConfirmed", "hasObjects", "hasAutomations"],
  // A namespace is recorded again when a deploy token or a source next deploys to it.
  "restrictedNamespaces",
  // A restore only warns if it differs.
  "privateRange",
]);

/** Compares the cluster's own settings, such as its limits, quotas and reserved ports. */
function findUnreadableSetting(
  backup: RouteResponse<"backup">,
  release: FrozenRelease,
): string | undefined {
  // A release without recorded owners derives them from the services.
  const hasOwners = release.backup.at("owners") !== undefined;
  const part = release.backup.compare(backup).unknown.find(({ path: [field] }) => {
    const name = String(field);
    // The file also has fields that the client adds, which count as missing here.
    const isInResponse = Object.hasOwn(backup, name);
    return isInResponse && !uncomparedFields.has(name) && (name !== "owners" || hasOwners);
  });
  return part && `The cluster has the setting \`${formatPart(part)}\``;
}

/** A release that keeps no records, or no `protection` in them, has only the services' settings. */
function hasUnreadableSettings(record: object, release: FrozenRelease): boolean {
  const unknown = release.backup.at("storage")?.compare(record).unknown ?? [];
  return unknown.some((part) => !isDispensable(part) && !pathEndsWith(part, "protection"));
}

function filterBackup(view: RouteResponse<"backup">, scope: TokenScope): RouteResponse<"backup"> {
  const quotas = Object.entries(view.quotas).filter(([namespace]) => scope.has(namespace));
  return {
    ...view,
    ...(view.owners && { owners: view.owners.filter(({ namespace }) => scope.has(namespace)) }),
    // Only an admin can restore them, and a restore with a deploy token records them again.
    restrictedNamespaces: undefined,
    limits: undefined,
    ...(view.groups && { groups: filterByNamespace(view.groups, scope) }),
    storage: view.storage
      ?.filter(({ namespace = null }) => scope.has(namespace))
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
    quotas: Object.fromEntries(quotas),
  };
}
