// The kind HTTPRoute.

import type { IHTTPRoute } from "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/HTTPRoute";
import type { IHTTPRouteFilter } from "@kubernetes-models/gateway-api/gateway.networking.k8s.io/v1/HTTPRouteFilter";
import { mask } from "../../../model/reasons/mask.ts";
import { automationsOf } from "../../../model/state/automation/records.ts";
import { findFrontend, frontendKey } from "../../../model/state/frontends/frontend.ts";
import {
  hasRecord,
  recordsOf,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import { attachRoute } from "../../../model/state/routes/attachment.ts";
import { findServiceBackend } from "../../../model/state/routes/backends.ts";
import { classesOfParent } from "../../../model/state/routes/route-classes.ts";
import { ageColumn, nameColumn } from "../columns.ts";
import type { Resource, View } from "../resource.ts";
import { controllerName } from "./classes.ts";
import { closeRefusedRoute } from "./close-refused.ts";
import { withParentClasses } from "./compile-classes.ts";
import { compileHttpRoute, compileParents } from "./compile-http-route.ts";
import { buildCondition, findClassFailure } from "./conditions.ts";
import { gatewayApi } from "./gateway.ts";
import { keepRestricted } from "./keep-restricted.ts";
import { removeObsoletePlaceholders } from "./placeholders.ts";

export const httpRoutes: Resource<IHTTPRoute> = {
  ...gatewayApi,
  kind: "HTTPRoute",
  plural: "httproutes",
  isNamespaced: true,
  columns: [
    nameColumn,
    {
      name: "Hostnames",
      cell: ({ spec }) => (spec.hostnames ? JSON.stringify(spec.hostnames) : ""),
    },
    ageColumn,
  ],
  stored: {
    hasGeneration: true,
    guard: {
      beforeCommit: keepRestricted,
      afterRefusal: closeRefusedRoute,
      cleanUp: removeObsoletePlaceholders,
    },
    setDefaults,
    compile: (route, context) => ({
      record: withParentClasses(compileHttpRoute(route, context), context),
    }),
    inspect: compileParents,
    present,
    inputs: (stored, view) => [
      recordsOf(view.state, "gateway"),
      recordsOf(view.state, "namespace"),
      automationsOf(view.state, "routeClass"),
      findMissingBackend(stored, view),
    ],
  },
  // Request headers often carry credentials.
  redact(route, { role }) {
    if (role !== "viewer") return route;
    const copy = structuredClone(route);
    for (const { requestHeaderModifier: { set = [], add = [] } = {} } of listFilters(copy))
      for (const header of [...set, ...add]) header.value = mask;
    return copy;
  },
};

function listFilters({ spec }: IHTTPRoute): readonly IHTTPRouteFilter[] {
  return (spec.rules ?? [])
    .flatMap((rule) => [rule, ...(rule.backendRefs ?? [])])
    .flatMap(({ filters = [] }) => filters);
}

function setDefaults(route: IHTTPRoute): void {
  const { spec } = route;
  if (spec.parentRefs)
    spec.parentRefs = spec.parentRefs.map((each) => ({
      group: gatewayApi.group,
      kind: "Gateway",
      ...each,
    }));
  spec.rules ??= [{}];
  for (const rule of spec.rules) {
    rule.matches ??= [{}];
    for (const match of rule.matches)
      match.path = { type: "PathPrefix", value: "/", ...match.path };
    if (rule.backendRefs)
      rule.backendRefs = rule.backendRefs.map((each) => ({
        group: "",
        kind: "Service",
        weight: 1,
        ...each,
      }));
  }
  for (const { requestRedirect } of listFilters(route))
    if (requestRedirect) requestRedirect.statusCode ??= 302;
}

const refusals = {
  no_gateway: {
    reason: "NoMatchingParent",
    message: "The Gateway does not exist. Create it, or check its name and namespace.",
  },
  no_listener: {
    reason: "NoMatchingParent",
    message: "The Gateway has no such listener. Check sectionName and port.",
  },
  namespace: {
    reason: "NotAllowedByListeners",
    message: "No listener allows this namespace. Change allowedRoutes in the Gateway.",
  },
  host: {
    reason: "NoMatchingListenerHostname",
    message:
      "No listener has one of the route's host names. HTTPS needs one in the route or the listener.",
  },
};

function present(route: IHTTPRoute, stored: StoredObject, view: View): IHTTPRoute {
  if (!hasRecord(stored, "route")) return route;
  const missing = findMissingBackend(stored, view);
  const notFound = {
    reason: "BackendNotFound",
    message: `The Service ${missing} does not exist. Create it.`,
  };
  const resolved = buildCondition(route, "ResolvedRefs", missing ? notFound : undefined);
  const parents = (route.spec.parentRefs ?? []).map((parentRef, i) => {
    const parent = stored.record.parents?.[i];
    const refusal = parent && attachRoute(view.state, stored, parent).refusal;
    const classes = parent ? classesOfParent(view.state, parent) : [];
    const failure = refusal ? refusals[refusal] : findClassFailure(view.state, classes);
    return {
      parentRef,
      controllerName,
      conditions: [buildCondition(route, "Accepted", failure), resolved],
    };
  });
  return { ...route, status: { parents } };
}

function findMissingBackend(
  { namespace, record }: StoredObject,
  { state }: View,
): string | undefined {
  return (record?.type === "route" ? record.rules : [])
    .flatMap(({ targets }) => targets.flatMap(({ backend }) => backend?.name ?? []))
    .find((name) => {
      const key = frontendKey(namespace, name);
      return !findFrontend(state, key) && !findServiceBackend(state, key);
    });
}
