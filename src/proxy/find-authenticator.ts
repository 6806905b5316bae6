// Resolves the URL of a route's `forward_auth` to a service of the cluster. This is stricter than
// DNS: when an authenticator is deleted, no other service may come to answer in its place.

import { type ServiceKey, serviceKey, splitServiceKey } from "../lib/index.ts";
import { groupIndex } from "../lib/map-index.ts";
import { type AuthUrl, parseAuthUrl } from "../model/spec/network/auth-url.ts";
import { networkName, podAttachments } from "../model/spec/network/network-names.ts";
import { findFrontend, frontendKey, parseFrontendKey } from "../model/state/frontends/frontend.ts";
import {
  type ClusterState,
  compareText,
  type Service,
  serviceKeyOf,
} from "../model/state/index.ts";
import { namespaceLabels } from "../model/state/objects/stored-object.ts";
import { ingressProxies, type Party } from "../model/state/policies/evaluate-policy.ts";
import { findServiceBackend, listRoutesOn } from "../model/state/routes/backends.ts";
import { describeService, findPolicyDenial } from "./discovery/index.ts";
import { isPathPrefix } from "./http/url-path.ts";
import { changesPath } from "./middleware/classify-options.ts";
import type { HostRoute } from "./route-table.ts";

/** A port of a service or frontend. */
type Target = { readonly key: ServiceKey; readonly port: number | string };

export type Authenticator = Target & {
  /** What network policies take the requests for. */
  readonly clients: readonly Party[];
};

/** `key` is the service or frontend behind the route. Undefined if the route may use no match. */
export function findAuthenticator(
  state: ClusterState,
  key: ServiceKey,
  { host, options }: Pick<HostRoute, "host" | "options">,
): Authenticator | undefined {
  const url = options?.forwardAuth && parseAuthUrl(options.forwardAuth.url);
  if (url === undefined) return undefined;
  const { namespace } = splitServiceKey(key);
  const target = findByName(state, namespace, url) ?? findByRoute(state, url, { key, host });
  if (target === undefined) return undefined;
  const party = { namespace, policy: { namespaceLabels: namespaceLabels(state, namespace) } };
  if (splitServiceKey(target.key).namespace === namespace)
    return { ...target, clients: [party, ...ingressProxies] };
  // Otherwise a namespace could have the proxy send requests that it may not send itself.
  const denial = findPolicyDenial(describeMember(state, key), describeMember(state, target.key));
  return denial === undefined ? { ...target, clients: [party] } : undefined;
}

const servicesByAlias = groupIndex(
  ({ spec: { namespace, name, network } }: Service) => {
    const onNetworks = network?.attachments?.flatMap(({ aliases = [] }) => aliases) ?? [];
    const names = [name, ...(network?.aliases ?? []), ...onNetworks];
    return new Set(names.map((alias) => serviceKey(namespace, alias.toLowerCase())));
  },
  (a, b) => compareText(a.spec.name, b.spec.name),
);

/** Resolves `NAME[.NAMESPACE[.svc[.cluster.local]]]`. The proxy speaks no TLS to replicas. */
function findByName(
  state: ClusterState,
  ownNamespace: string,
  { host = "", port = 80, isTls }: AuthUrl,
): Target | undefined {
  const [, name, namespace = ownNamespace] =
    /^([^.]+)(?:\.([^.]+)(?:\.svc(?:\.cluster\.local\.?)?)?)?$/.exec(host) ?? [];
  if (name === undefined || isTls) return undefined;
  const frontend = frontendKey(namespace, name);
  if (findFrontend(state, frontend)) return { key: frontend, port };
  const key = serviceKey(namespace, name);
  const service = state.services.get(key) ?? servicesByAlias(state.services).get(key)?.[0];
  // Pods have names only through frontends.
  if (service === undefined || service.spec.template.sandbox) return undefined;
  return { key: serviceKeyOf(service.spec), port };
}

/** Resolves a URL that a route of the same namespace serves. */
function findByRoute(
  state: ClusterState,
  url: AuthUrl,
  guarded: { readonly key: ServiceKey; readonly host: string },
): Target | undefined {
  const { host = guarded.host } = url;
  const { namespace } = splitServiceKey(guarded.key);
  const [route, ...fallbacks] = listRoutesOfHost(state, host)
    .filter(({ path, isExact }) => (isExact ? path === url.path : isPathPrefix(path, url.path)))
    // That is the application itself, which may answer 200 for any path.
    .filter(({ key, path }) => path !== "/" || (host !== guarded.host && key !== guarded.key))
    .sort((a, b) => b.path.length - a.path.length);
  if (route === undefined || splitServiceKey(route.key).namespace !== namespace) return undefined;
  const { key, port, options = {} } = route;
  // If the route were deleted, another service would decide who is admitted.
  if (fallbacks.some((other) => other.key !== key && !other.options?.forwardAuth)) return undefined;
  // The request goes straight to the backend, which is not what such a route would do with it.
  if (options.forwardAuth || options.users || changesPath(options)) return undefined;
  return { key: toServingKey(state, key), port };
}

function listRoutesOfHost(
  state: ClusterState,
  host: string,
): (Target & Pick<HostRoute, "path" | "isExact" | "options">)[] {
  return listRoutesOn(state, host).flatMap(({ key, rule }) => {
    const port = rule.port ?? rule.backendPort;
    return port === undefined || rule.isFallback ? [] : { ...rule, key, port };
  });
}

/** A Compose service stands in for a missing frontend of the same name. */
function toServingKey(state: ClusterState, key: ServiceKey): ServiceKey {
  const service = findServiceBackend(state, key);
  return service ? serviceKeyOf(service.spec) : key;
}

function describeMember(state: ClusterState, backend: ServiceKey) {
  const key = toServingKey(state, backend);
  const frontend = parseFrontendKey(key);
  if (frontend === undefined) return describeService(state, key);
  const names = podAttachments.map((attachment) => networkName(frontend.namespace, attachment));
  return { key, networks: names.map((name) => ({ name, aliases: [] })) };
}
