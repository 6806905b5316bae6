// Determines which namespace owns each volume, secret, network, port and other named resource.

import { splitServiceKey } from "../../../lib/index.ts";
import {
  containersOf,
  formatPortClaim,
  oneOffOrigin,
  parseImageFingerprint,
  type ServiceSpec,
} from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import { compareFrontends, type Frontend, listPublishedPorts } from "../frontends/frontend.ts";
import { listNamedNamespaces } from "../namespace-scope.ts";
import { noObjects, type ObjectWith, recordsOf } from "../objects/stored-object.ts";
import { byAge } from "../routes/active-rules.ts";
import { tasksByService } from "../task-indexes.ts";
import {
  findNamespaceByPrefix,
  isAddressResource,
  isNamedAfter,
  type Owners,
  type Ownership,
  type Resource,
  resourceKey,
} from "./resource.ts";
import {
  hostVolumesOf,
  normalizeResource,
  type ResourceUse,
  resourceUses,
  routeUses,
} from "./resource-uses.ts";

/** By `state.owners`, then `state.storage`. A state without them is its own key. */
const ownersCache = new WeakMap<object, WeakMap<object, Owners>>();
/** By the services, then the objects. */
const usersCache = new WeakMap<
  object,
  WeakMap<object, ReadonlyMap<string, readonly ResourceUser[]>>
>();

/** The owners in the storage records and in `state.owners`, which takes precedence. */
export function ownersOf(state: ClusterState): Owners {
  const byStorage = ownersCache.getOrInsertComputed(state.owners ?? state, () => new WeakMap());
  return byStorage.getOrInsertComputed(state.storage ?? state, () => {
    const volumes = [...(state.storage ?? [])].flatMap(([name, { namespace }]) =>
      // Host paths and anonymous volumes have a slash in their name.
      namespace === undefined || /[/{]/.test(name) ? [] : volumeOwnership(name, namespace),
    );
    const others = state.owners?.values() ?? [];
    return new Map([...volumes, ...others].map((each) => [resourceKey(each), each]));
  });
}

/**
 * A volume belongs to its creator only if it is named after it. Only an admin can choose another
 * name, which shares the volume without transferring it.
 */
export function volumeOwnership(name: string, creator: string): Ownership {
  const volume = { kind: "volume", name } as const;
  return { ...volume, namespace: isNamedAfter(volume, creator) ? creator : null };
}

/** A service, route or frontend, with the resources that it names. */
export type ResourceUser = {
  readonly namespace: string;
  readonly name: string;
  readonly uses: readonly ResourceUse[];
};

export function serviceAsUser(spec: ServiceSpec): ResourceUser {
  return { namespace: spec.namespace, name: spec.name, uses: resourceUses(spec) };
}

export function routeAsUser({ kind, namespace, name, record }: ObjectWith<"route">): ResourceUser {
  return { namespace, name: `${name} (${kind})`, uses: routeUses(record) };
}

export function frontendAsUser({ kind, namespace, name, record }: Frontend): ResourceUser {
  const uses = listPublishedPorts(record).map(
    (port) => ({ kind: "port", name: formatPortClaim(port) }) as const,
  );
  return { namespace, name: `${name} (${kind})`, uses };
}

/** The services, the routes and the frontends, each oldest first. */
export function listResourceUsers(state: ClusterState): readonly ResourceUser[] {
  const routes = [...recordsOf(state, "route").values()].sort(byAge);
  const frontends = [...recordsOf(state, "frontend").values()].sort(compareFrontends);
  return [
    ...specsOf(state).map(serviceAsUser),
    ...routes.map(routeAsUser),
    ...frontends.map(frontendAsUser),
  ];
}

/** The users of each resource, by {@link resourceKey}. */
export function usersOf(state: ClusterState): ReadonlyMap<string, readonly ResourceUser[]> {
  const byObjects = usersCache.getOrInsertComputed(state.services, () => new WeakMap());
  return byObjects.getOrInsertComputed(state.objects ?? noObjects, () => {
    const users = new Map<string, ResourceUser[]>();
    for (const user of listResourceUsers(state)) {
      for (const key of new Set(user.uses.map(resourceKey))) users.getOrInsert(key, []).push(user);
    }
    return users;
  });
}

/** The specs of all services, oldest first. */
export function specsOf({ services }: ClusterState): readonly ServiceSpec[] {
  return [...services.values()].map(({ spec }) => spec);
}

/** The namespaces that own something, run something, or have a quota or a token. */
export function namespacesOf(
  { services, tasks, quotas, tokens }: ClusterState,
  owners: Owners,
): ReadonlySet<string> {
  return new Set([
    ...owners.values().flatMap(({ namespace }) => (namespace === null ? [] : [namespace])),
    ...services.values().map(({ spec }) => spec.namespace),
    ...tasksByService({ tasks })
      .keys()
      .map((service) => splitServiceKey(service).namespace),
    ...quotas.keys(),
    ...tokens.values().flatMap(({ namespaces }) => listNamedNamespaces(namespaces)),
  ]);
}

/** An owner for each resource of these services that has none. */
export function newClaims(
  state: ClusterState,
  specs: readonly ServiceSpec[],
): readonly Ownership[] {
  const owners = ownersOf(state);
  const unowned = specs
    .flatMap((spec) => resourceUses(spec).map((use) => ({ spec, use })))
    .filter((user) => !owners.has(resourceKey(user.use)) && isClaimed(user));
  // A host directory is reserved for admins, whichever namespace its storage record names.
  const reserved = specs
    .flatMap(hostVolumesOf)
    .map((name) => ({ kind: "volume", name, namespace: null }) as const)
    .filter((each) => !state.owners?.has(resourceKey(each)));
  if (unowned.length === 0) return reserved;
  const known = namespacesOf(state, owners);
  const byResource = Map.groupBy(unowned, ({ use }) => resourceKey(use));
  return [...byResource.values()]
    .flatMap((users) => chooseOwner(users, known) ?? [])
    .concat(reserved);
}

type User = { readonly spec: ServiceSpec; readonly use: ResourceUse };

function isClaimed({ spec, use }: User): boolean {
  if (use.name.includes("{{")) return false;
  // One-offs have random names.
  if (use.kind === "dns") return !spec.removedAtEnd && oneOffOrigin(spec) === undefined;
  return use.kind !== "image" || isBuiltFor(spec, use);
}

/** Other images come from a registry or were loaded by hand, and are shared. */
function isBuiltFor({ namespace, template }: ServiceSpec, resource: Resource): boolean {
  return (
    isNamedAfter(resource, namespace) &&
    containersOf(template).some(
      ({ template: { image } }) =>
        parseImageFingerprint(image) !== undefined &&
        normalizeResource({ kind: "image", name: image }).name === resource.name,
    )
  );
}

function chooseOwner(users: readonly User[], known: ReadonlySet<string>): Ownership | undefined {
  const [first] = users;
  if (first === undefined) return undefined;
  const resource = { kind: first.use.kind, name: first.use.name };
  if (isAddressResource(resource)) return { ...resource, namespace: first.spec.namespace };
  // Borrowing `shop_data` does not take it from `shop`, whether that runs or not.
  const isBorrowed = users.every(({ use }) => use.isExternal);
  const candidates = isBorrowed ? known : users.map(({ spec }) => spec.namespace);
  // A spec does not say whether a secret or config is external.
  const isValue = resource.kind === "secret" || resource.kind === "config";
  const namespace =
    findNamespaceByPrefix(resource, candidates) ??
    findNamespaceByPrefix(resource, isValue ? known : []) ??
    null;
  // A proxy may join the network of a project that is deployed later.
  if (namespace === null && isBorrowed && resource.kind === "network") return undefined;
  return { ...resource, namespace };
}
