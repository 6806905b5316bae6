// The one view of published ports and routes. A Compose service has them in its spec, and Kubernetes
// in Services, Ingresses and HTTPRoutes. The rules about them read only this view.

import type { ServiceKey } from "../../../lib/index.ts";
import type { PortSpec } from "../../spec/index.ts";
import { namesAddress } from "../../spec/network/public-ports.ts";
import { limitsClients } from "../../spec/network/restrictions.ts";
import type { ClusterState, Service } from "../cluster-state.ts";
import {
  allowedSourcesOf,
  type Frontend,
  findFrontend,
  listPublishedPorts,
  publishedByFrontends,
} from "../frontends/frontend.ts";
import {
  listCandidateServices,
  resolveTargetPort,
  selectsService,
} from "../frontends/select-pods.ts";
import { describeObject } from "../objects/stored-object.ts";
import { activeRules, rulesByBackend } from "../routes/active-rules.ts";
import { listRoutesTo, type Route } from "../routes/backends.ts";
import { listServicesWithChangedRoutes } from "../routes/changed-routes.ts";
import { withFormerRoutes } from "./legacy-former-routes.ts";
import {
  type DeclaredPort,
  findLimit,
  hasOnlyInternalNetworks,
  type PortLimit,
} from "./private-ports.ts";

export type ExposedPort = DeclaredPort & {
  /** The client addresses that its manifest or its class allows. Undefined for everyone. */
  readonly allow?: readonly string[] | undefined;
  /** Why it is not open to everyone by default. */
  readonly limit: PortLimit | undefined;
};

/** How clients outside the cluster reach one owner, which is a service or a frontend. */
export type Exposure = {
  readonly key: ServiceKey;
  /** The owner's name in messages. */
  readonly name: string;
  readonly ports: readonly ExposedPort[];
  readonly routes: readonly Route[];
};

const cache = new WeakMap<ClusterState, Map<ServiceKey, Exposure>>();

/** Computes only this owner, so that planning stays incremental. Routes may name a missing one. */
export function exposureOf(state: ClusterState, key: ServiceKey): Exposure {
  return cache
    .getOrInsertComputed(state, () => new Map())
    .getOrInsertComputed(key, () => resolveExposure(state, key));
}

/** Lists every service, and every frontend that has a published port or a route. */
export function listExposures(state: ClusterState): readonly Exposure[] {
  const keys = new Set([
    ...state.services.keys(),
    ...publishedByFrontends(state).map(({ key }) => key),
    ...rulesByBackend(activeRules(state)).keys(),
  ]);
  return Array.from(keys, (key) => exposureOf(state, key));
}

/** Lists the owners whose ports may have other clients in the second state. */
export function listChangedOwners(
  before: ClusterState,
  after: ClusterState,
): readonly ServiceKey[] {
  const keys = new Set(listServicesWithChangedRoutes(before, after));
  if (keys.size > 0 || before.objects !== after.objects || before.automations !== after.automations)
    for (const { key } of publishedByFrontends(after)) keys.add(key);
  return [...keys];
}

function resolveExposure(state: ClusterState, key: ServiceKey): Exposure {
  const routes = listRoutesTo(state, key);
  const frontend = findFrontend(state, key);
  if (frontend !== undefined) {
    const ports = exposeFrontendPorts(state, frontend);
    return { key, name: describeObject(frontend), ports, routes };
  }
  const service = state.services.get(key);
  if (service === undefined) return { key, name: key, ports: [], routes };
  const { ports, template } = service.spec;
  // The engine binds these, whatever mode a client has sent.
  const hostPorts = template.hostPorts.map((port) => ({ ...port, mode: "host" }) as const);
  const own = exposeServicePorts(state, service, [...ports, ...hostPorts]);
  return { key, name: key, ports: own, routes };
}

/** Also serves the host ports of an earlier revision. */
export function exposeServicePorts(
  state: ClusterState,
  service: Service,
  ports: readonly PortSpec[],
): readonly ExposedPort[] {
  if (ports.length === 0) return [];
  const { spec } = service;
  // On the host's network, the program chooses its own addresses.
  const isExempt = spec.keepsPortsOpen === true || spec.template.networkMode !== undefined;
  const owner = {
    isInternal: !isExempt && hasOnlyInternalNetworks(state, spec),
    formerRoutes: withFormerRoutes(state, spec).formerRoutes,
    keeps9200Private: spec.keeps9200Private,
    siblings: ports,
  };
  return ports.map((port) => {
    const declared = {
      port,
      backends: [{ service, port }],
      namesClients: isExempt || namesAddress(spec, port),
    };
    return { ...declared, limit: findLimit(state, declared, owner) };
  });
}

function exposeFrontendPorts(state: ClusterState, frontend: Frontend): readonly ExposedPort[] {
  const { record } = frontend;
  if (listPublishedPorts(record).length === 0) return [];
  const allow = allowedSourcesOf(state, frontend);
  const namesClients =
    Boolean(record.isPublic ?? record.keepsPortsOpen ?? record.allow) || limitsClients(allow);
  const services = listCandidateServices(state, frontend).filter((service) =>
    selectsService(state, frontend, service),
  );
  return record.ports.flatMap((own) =>
    listPublishedPorts({ ...record, ports: [own] }).map((port) => {
      const backends = services.flatMap((service) => {
        const { sandbox } = service.spec.template;
        const target = sandbox && resolveTargetPort(own, sandbox);
        return target === undefined ? [] : { service, port: { ...port, target } };
      });
      // A target with a name is known only from the pods, which may come later.
      const expectedTarget = typeof own.target === "number" ? own.target : own.port;
      const declared = { port, backends, namesClients, expectedTarget };
      const limit = findLimit(state, declared, record);
      return { ...declared, allow, limit };
    }),
  );
}
