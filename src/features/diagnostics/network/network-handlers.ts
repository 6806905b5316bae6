// API handlers that show a service's addresses and network policy, and test its connectivity.

import type {
  NetworkView,
  ReachTarget,
  ReachView,
} from "../../../api/contract/network/connectivity.ts";
import { ApiError } from "../../../api/contract/problem.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import type { Handlers } from "../../../api/server/handler.ts";
import { namespaceDeployer, namespaceViewer } from "../../../api/server/rbac/checks.ts";
import { filterServiceKeys } from "../../../api/server/rbac/filters.ts";
import type { TokenScope } from "../../../api/server/rbac/scope.ts";
import type { ClusterFacts } from "../../../api/views/service-views.ts";
import {
  type Abortable,
  assert,
  type ServiceKey,
  serviceKey,
  splitServiceKey,
} from "../../../lib/index.ts";
import { parseFrontendKey } from "../../../model/state/frontends/frontend.ts";
import type { FactsSource } from "../../../node/facts.ts";
import {
  type DiscoveryService,
  findPolicyDenial,
  resolveDnsName,
  ServiceDirectory,
  serviceZone,
} from "../../../proxy/discovery/index.ts";
import { hasAddress } from "../../../proxy/discovery/service-directory.ts";
import { discoveryOf, planTable } from "../../../proxy/index.ts";

/** Checks that must run on the nodes of the tasks. */
export interface ConnectivityBackend {
  /** @throws ApiError `not_found`, `conflict` */
  reach(
    from: { readonly service: ServiceKey; readonly task?: string | undefined },
    target: ReachTarget,
    options: Abortable,
  ): Promise<ReachView>;
  listNotices(namespace: string, options: Abortable): Promise<string[]>;
}

type Deps = FactsSource & { readonly names: ConnectivityBackend };

export const networkHandlers: Handlers<"connectivity", Deps> = {
  serviceNetwork: {
    permission: { ...namespaceViewer, filter: filterNetwork },
    handle: async ({ params }, { facts }) =>
      networkView(findInDirectory(facts(), serviceKey(params.namespace, params.name))),
  },
  reach: {
    // It opens a connection from inside a task.
    permission: namespaceDeployer,
    audit: "none",
    handle: ({ params, body: { task, ...target }, signal }, { names }) => {
      const service = serviceKey(params.namespace, params.name);
      return names.reach({ service, task }, target, { signal });
    },
  },
  nameless: {
    permission: namespaceViewer,
    handle: ({ params, signal }, { names }) => names.listNotices(params.namespace, { signal }),
  },
};

function filterNetwork(
  view: RouteResponse<"serviceNetwork">,
  scope: TokenScope,
): RouteResponse<"serviceNetwork"> {
  return {
    ...view,
    callers: filterServiceKeys(view.callers, scope),
    callees: filterServiceKeys(view.callees, scope),
  };
}

type DirectoryMatch = { readonly directory: ServiceDirectory; readonly service: DiscoveryService };

/**
 * Looks up a service in this node's discovery table.
 * @throws ApiError `not_found`, `conflict`
 */
export function findInDirectory(
  facts: Pick<ClusterFacts, "state" | "observations" | "self">,
  key: ServiceKey,
): DirectoryMatch {
  if (!facts.state.services.has(key)) {
    throw new ApiError("not_found", `Service ${key} not found. See: skein ls`);
  }
  const table = discoveryOf(planTable(facts));
  assert(table !== undefined, "the cluster has an address range");
  const service = table.services.get(key);
  if (service !== undefined) return { directory: new ServiceDirectory(table), service };
  throw new ApiError(
    "conflict",
    `The address range ${table.range} has no free address for ${key}. Remove unused services.`,
  );
}

function networkView({ directory, service }: DirectoryMatch): NetworkView {
  const { key, address, networks, allow, places } = service;
  const { namespace, name } = splitServiceKey(key);
  const others = directory
    .listServices()
    .filter((each) => each !== service && !each.isRemoved && !each.frontend);
  const own = [name, `${name}.${namespace}`, `${name}.${namespace}.${serviceZone}`];
  // A service name takes precedence over an alias.
  const resolvesToService = (each: string) => {
    const found = resolveDnsName(directory, service, each);
    return found.kind === "addresses" && found.addresses.some((one) => hasAddress(service, one));
  };
  return {
    address,
    names: [...new Set([...own, ...networks.flatMap(({ aliases }) => aliases)])]
      .filter(resolvesToService)
      .concat(listFrontendNames(directory, service)),
    networks: networks.map((each) => ({ name: each.name, aliases: [...each.aliases] })),
    isInternal: service.isInternal === true && networks.length > 0,
    allow: allow === undefined ? null : [...allow],
    callers: others.filter((each) => !findPolicyDenial(each, service)).map((each) => each.key),
    callees: others.filter((each) => !findPolicyDenial(service, each)).map((each) => each.key),
    otherNames: { ...service.externals, ...service.links },
    places: places.map((slot) => ({ name: `${name}.${slot.name}`, address: slot.address })),
  };
}

/** Pods are known by the names of the frontends that select them. */
function listFrontendNames(
  directory: ServiceDirectory,
  { tasks }: DiscoveryService,
): readonly string[] {
  return [...new Set(tasks.flatMap(({ address }) => directory.listFrontendsOf(address)))]
    .flatMap(({ key }) => parseFrontendKey(key) ?? [])
    .flatMap(({ name, namespace }) => [name, `${name}.${namespace}.${serviceZone}`]);
}
