// API handlers that list ingress routes and explain how a URL would be routed.

import type { RouteView, UrlView } from "../../api/contract/network/ingress.ts";
import type { RouteResponse } from "../../api/contract/routes.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { anyRequest, checkQueryNamespace } from "../../api/server/rbac/checks.ts";
import { filterByNamespace } from "../../api/server/rbac/filters.ts";
import type { TokenScope } from "../../api/server/rbac/scope.ts";
import { diagnoseAuthenticator } from "../../api/views/authenticator-status.ts";
import {
  type BackendStatus,
  diagnoseFrontendPort,
  diagnoseRouteBackend,
  diagnoseServicePort,
} from "../../api/views/backend-status.ts";
import { formatBalancing } from "../../api/views/format-balancing.ts";
import { withSecretsHidden } from "../../api/views/hide-secrets.ts";
import { defaultSchemePorts, listIngressUrls, servingPorts } from "../../api/views/ingress-urls.ts";
import type { ClusterFacts } from "../../api/views/service-views.ts";
import { findClosestMatch } from "../../lib/did-you-mean.ts";
import { mask } from "../../model/reasons/mask.ts";
import { renderRouteOptions } from "../../model/spec/diff/render-ingress.ts";
import { isHttpPort, renderRouteKeys } from "../../model/spec/index.ts";
import { hostRouteName } from "../../model/spec/network/ingress-patterns.ts";
import { certificateViews } from "../../model/state/certificates/views.ts";
import {
  findFrontendPort,
  parseFrontendKey,
  publishedByFrontends,
} from "../../model/state/frontends/frontend.ts";
import {
  isScaledToZero,
  isServing,
  nodeName,
  statusOf,
  taskName,
  tasksOf,
} from "../../model/state/index.ts";
import { isClosed } from "../../model/state/network/private-ports.ts";
import { listPortsLeadingTo } from "../../model/state/network/published-ports.ts";
import { describeObject, findObject } from "../../model/state/objects/stored-object.ts";
import { activeRules } from "../../model/state/routes/active-rules.ts";
import { isPlaceholder } from "../../model/state/routes/placeholders.ts";
import { listWebhookRules } from "../../model/state/routes/webhook-rules.ts";
import type { FactsSource } from "../../node/facts.ts";
import { type HostRoute, HostRouter, planRoutes, RouteMiddleware } from "../../proxy/index.ts";

type ListedRoute = HostRoute & { readonly value: RouteView };
type Outcome = { readonly isServed: boolean; readonly text: string };

export const ingressHandlers: Handlers<"ingress", FactsSource> = {
  listRoutes: {
    permission: { role: "viewer", authorize: checkQueryNamespace, filter: filterRoutes },
    handle: async ({ query }, { facts }) =>
      listRoutes(facts())
        .map(({ value }) => value)
        .filter(({ namespace }) => namespace === (query.namespace ?? namespace)),
  },
  whyUrl: {
    permission: { role: "viewer", authorize: anyRequest, filter: filterUrl },
    handle: async ({ query }, { facts }) => explainUrl(facts(), new URL(query.url)),
  },
};

function filterRoutes<View extends RouteView>(views: readonly View[], scope: TokenScope): View[] {
  return filterByNamespace(views, scope).map((view) => {
    const hidden = privateRouteKeys.filter((key) => !scope.canReadValues && key in view.keys);
    return {
      ...view,
      keys: { ...view.keys, ...Object.fromEntries(hidden.map((key) => [key, mask])) },
    };
  });
}

function filterUrl(view: RouteResponse<"whyUrl">, scope: TokenScope): RouteResponse<"whyUrl"> {
  const shown = filterRoutes(view.routes, scope);
  if (scope.isWholeCluster || shown.length > 0) return { ...view, routes: shown };
  // The notes would reveal similar paths and hosts.
  const notes = ["No route in this token's namespaces matches. See: skein route ls"];
  return { url: view.url, isServed: false, routes: [], notes };
}

const privateRouteKeys = ["basic_auth", "request_headers", "forward_auth"];

/** Lists routes from the same route table that this node's proxy gets. */
function listRoutes(facts: ClusterFacts): readonly ListedRoute[] {
  const { state, nowMs = 0 } = facts;
  const certificates =
    servingPorts(facts, "https").length === 0 ? undefined : certificateViews(state, nowMs);
  return planRoutes(facts).hostRoutes.flatMap((route) => {
    const { host, path, backend } = route;
    const service = state.services.get(backend.service);
    const source =
      route.targetIndex === undefined
        ? describeServiceRule(facts, route)
        : describeRecordRule(facts, route);
    if (source === undefined) return [];
    const tasks = backend.endpoints.flatMap(({ taskId }) => state.tasks.get(taskId) ?? []);
    const value = {
      host,
      path,
      ...source,
      replicas: tasks
        .sort((a, b) => a.slot - b.slot)
        .map((task) => ({ task: taskName(state, task), node: nodeName(state, task.nodeId) })),
      balancing: formatBalancing(backend),
      isAsleep: service !== undefined && isScaledToZero(service),
      certificate: certificates?.get(host),
    };
    return { ...route, value };
  });
}

function describeServiceRule(facts: ClusterFacts, { host, path, backend }: HostRoute) {
  const service = facts.state.services.get(backend.service);
  const spec = service && withSecretsHidden(service.spec);
  const rule = spec?.ingress.find((each) => each.host === host && each.path === path);
  if (spec === undefined || rule === undefined) return undefined;
  return {
    namespace: spec.namespace,
    service: spec.name,
    port: rule.port,
    urls: listIngressUrls(facts, rule),
    keys: renderRouteKeys(spec, rule),
  };
}

function describeRecordRule(facts: ClusterFacts, route: HostRoute) {
  const rule = activeRules(facts.state).get(hostRouteName(route));
  if (rule === undefined) return undefined;
  const { backend, options } = rule.targets[route.targetIndex ?? 0] ?? {};
  const requestHeaders = options?.requestHeaders?.map(({ name }) => ({ name, value: mask }));
  return {
    namespace: rule.object.namespace,
    service: (backend ?? rule.object).name,
    port: route.backend.endpoints[0]?.target ?? (Number(backend?.port) || 0),
    urls: listIngressUrls(facts, { ...rule, options }),
    keys: {
      object: describeObject(rule.object),
      ...(rule.isExact && { exact: true }),
      ...renderRouteOptions({ ...options, requestHeaders }),
      ...(rule.usersSecret && { basic_auth: [`Secret ${rule.usersSecret.name}`] }),
    },
  };
}

/** Evaluates a URL with the proxy's own router and middleware, without sending a request. */
export function explainUrl(facts: ClusterFacts, url: URL): UrlView {
  const all = listRoutes(facts);
  const scheme = url.protocol === "https:" ? "https" : "http";
  const port = Number(url.port) || defaultSchemePorts[scheme];
  const ports = servingPorts(facts, scheme);
  const portNotes =
    ports.length === 0 || ports.includes(port)
      ? []
      : [`The nodes serve ${scheme.toUpperCase()} on port ${ports.join(", ")}, not ${port}.`];
  const webhook = listWebhookRules(facts.state).find(
    ({ host, path }) => host === url.hostname && path === url.pathname,
  );
  if (webhook !== undefined) {
    const notes = [`The source ${webhook.source} receives its webhooks here.`, ...portNotes];
    return { url: url.href, isServed: true, routes: [], notes };
  }
  const requested = url.pathname + url.search;
  const match = new HostRouter(
    all.map((route) => ({ ...route, value: hostRouteName(route) })),
  ).match(url.host, requested);
  if (match === undefined) {
    const outcome = explainFailingFrontend(facts, port) ?? explainPublishedPort(facts, url, port);
    const notes = outcome === undefined ? [explainNoRoute(all, url), ...portNotes] : [outcome.text];
    return { url: url.href, isServed: outcome?.isServed ?? false, routes: [], notes };
  }
  const { target = requested, refusal } = match.normalized ?? {};
  const matches = all
    .filter((route) => hostRouteName(route) === match.value)
    .map((route) => ({
      view: route.value,
      ...(explainListener(route.value, scheme, refusal) ??
        explainDenial(facts, route) ??
        explainRoute(facts, route, target, url)),
    }));
  return {
    url: url.href,
    isServed: matches.some(({ isServed }) => isServed),
    routes: matches.map(({ view, text }) => ({ ...view, outcome: text })),
    notes: portNotes,
  };
}

/** Returns undefined unless a Kubernetes Service publishes the port, and has no working backend. */
function explainFailingFrontend(facts: ClusterFacts, port: number): Outcome | undefined {
  const published = publishedByFrontends(facts.state).find((entry) => isHttpPort(entry.port, port));
  if (published === undefined) return undefined;
  const { frontend } = published;
  const target = findFrontendPort(frontend.record, published.port.target);
  const status = diagnoseFrontendPort({ ...facts, nowMs: facts.nowMs ?? 0 }, frontend, target);
  if (!("cause" in status)) return undefined;
  return refused(`No route matches, and port ${port} is not served: ${formatFault(status)}`);
}

/** Returns undefined if no service publishes the port. */
function explainPublishedPort(facts: ClusterFacts, url: URL, port: number) {
  const { state, observations } = facts;
  const claims = [...state.services].flatMap(([key, service]) =>
    listPortsLeadingTo(state, service)
      .filter((each) => isHttpPort(each.port, port))
      .map((exposed) => ({ key, service, exposed, address: exposed.port.address })),
  );
  const host = url.hostname.replace(/^\[|\]$/g, "").replace(/^localhost$/, "127.0.0.1");
  // A host name is not resolved here, so it matches any address.
  const isName = /[a-z]/.test(host) && !host.includes(":");
  const [first] = claims;
  if (first === undefined) return undefined;
  const claim = claims.find(({ address = host }) => isName || address === host);
  if (claim === undefined)
    return refused(
      `No route matches, and ${first.key} publishes port ${port} only on ${first.address}. Use that address.`,
    );
  const { key, service, address, exposed } = claim;
  if (isClosed(exposed, observations.reports.values()))
    return refused(
      `No route matches, and port ${port} of ${key} is closed: it would bypass a restricted route, or all networks of the service are internal.`,
    );
  const isReady = tasksOf(state, key).some((task) => {
    const status = statusOf(observations, task);
    return task.desired === "running" && status !== undefined && isServing(status);
  });
  const prefix = `No route matches, so it goes to ${key}, which publishes port ${port}${address === undefined ? "" : ` on ${address}`}${exposed.limit ? " for private networks" : ""}`;
  return isReady || isScaledToZero(service)
    ? served(`${prefix}. See: skein why ${key}`)
    : refused(`${prefix} and has no ready replica. See: skein why ${key}`);
}

function explainNoRoute(all: readonly ListedRoute[], { hostname, pathname }: URL): string {
  const paths = all.flatMap(({ host, path }) => (host === hostname ? path : []));
  if (paths.length > 0)
    return `No route of ${hostname} matches ${pathname}. Its paths are: ${paths.join(", ")}`;
  const suggestion = findClosestMatch(
    hostname,
    all.map(({ host }) => host),
  );
  return `No route matches ${hostname}${pathname}. ${suggestion === undefined ? "See: skein route ls" : `Did you mean ${suggestion}?`}`;
}

const served = (text: string): Outcome => ({ isServed: true, text });
const refused = (text: string): Outcome => ({ isServed: false, text });

function explainListener(
  { urls, certificate }: RouteView,
  scheme: string,
  refusal: string | undefined,
): Outcome | undefined {
  const hasScheme = urls.some((url) => url.startsWith(`${scheme}:`));
  // The HTTPS URL of a route that requires HTTPS is listed before it has a certificate.
  const needsHttps = scheme === "https" || !hasScheme;
  if (needsHttps && certificate === undefined)
    return refused(
      "is not served: no node has an HTTPS port. Start the daemons with a free --https-port",
    );
  if (needsHttps && (certificate?.state !== "valid" || (!hasScheme && scheme === "https")))
    return refused(
      "is not served: the host name has no valid certificate. See: skein certificate ls",
    );
  if (refusal !== undefined) return refused(`gets 400: ${refusal}`);
  return hasScheme
    ? undefined
    : served("is redirected to HTTPS, unless a trusted proxy reports that it arrived over HTTPS");
}

/** Returns undefined unless the route's restrictions deny every request. */
function explainDenial(facts: ClusterFacts, route: HostRoute): Outcome | undefined {
  const object = activeRules(facts.state).get(hostRouteName(route))?.object;
  if (object && route.targetIndex !== undefined && isPlaceholder(findObject(facts.state, object)))
    return refused(
      `gets 503: its restricted route was refused or removed. Apply a valid one, or delete the ${describeObject(object)} to lift the restriction`,
    );
  if (route.options?.allow?.length === 0) return refused("gets 403: no client address is allowed");
  const cluster = { ...facts, nowMs: facts.nowMs ?? 0 };
  const status = diagnoseAuthenticator(cluster, route.backend.service, route);
  return status && "cause" in status ? refused(`is denied: ${formatFault(status)}`) : undefined;
}

function formatConditions({ options = {}, authenticator }: HostRoute): string {
  const conditions = [
    options.allow && `, only from ${options.allow.join(" or ")}`,
    options.users && ", with a password",
    authenticator && `, if ${authenticator.service} admits it`,
  ];
  return conditions.filter(Boolean).join("");
}

function explainRoute(facts: ClusterFacts, route: ListedRoute, target: string, url: URL): Outcome {
  const { path, options = {}, backend, value } = route;
  if (options.isInMaintenance)
    return refused("gets 503: `maintenance` is set. To serve requests, remove it and deploy again");
  const middleware = new RouteMiddleware(path, options);
  const origin = { host: url.host, isTls: url.protocol === "https:" };
  const loop = middleware.detectLoop(target, origin);
  if (loop !== undefined) return refused(`gets 404: ${loop}`);
  const location = middleware.locationFor(target, origin);
  const guard = formatConditions(route);
  if (location !== undefined) return served(`is redirected to ${location}${guard}`);
  const name = `${value.namespace}/${value.service}`;
  const status = diagnoseRoute(facts, route);
  const hasReplicas = value.replicas.length > 0;
  const isFrontend = parseFrontendKey(backend.service) !== undefined;
  if ("cause" in status && (hasReplicas || isFrontend))
    return refused(`gets ${hasReplicas ? 502 : 503}: ${formatFault(status)}`);
  if (!hasReplicas && isFrontend) {
    const cause =
      status.kind === "idle" ? "is stopped or has no replicas" : "cannot be reached from this node";
    return refused(`gets 503: the workload behind ${name} ${cause}. See: skein ls`);
  }
  if (value.replicas.length === 0 && !value.isAsleep)
    return refused(`finds no ready replica. See: skein why ${backend.service}`);
  return served(`goes to ${name}:${value.port} as ${middleware.targetFor(target)}${guard}`);
}

function diagnoseRoute(facts: ClusterFacts, route: ListedRoute): BackendStatus {
  const cluster = { ...facts, nowMs: facts.nowMs ?? 0 };
  const service = facts.state.services.get(route.backend.service);
  if (service !== undefined)
    return diagnoseServicePort(cluster, service, { ...route, port: route.value.port });
  const rule = activeRules(facts.state).get(hostRouteName(route));
  const backend = rule?.targets[route.targetIndex ?? 0]?.backend;
  if (rule && backend) return diagnoseRouteBackend(cluster, rule.object, backend).status;
  return {
    kind: "misconfigured",
    cause: "its rule has no backend",
    remedy: "add one with a weight above 0",
    services: [],
  };
}

function formatFault({
  kind,
  cause,
  remedy,
  services: [key],
}: Extract<BackendStatus, { cause: string }>): string {
  return kind === "misconfigured"
    ? `${cause}. To fix it, ${remedy}`
    : `${cause}. See: skein why ${key}`;
}
