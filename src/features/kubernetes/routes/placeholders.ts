// Stores and removes placeholders. Clients send the objects of a manifest one by one, so without a
// placeholder the paths of a refused or removed object would go to a broader route.

import type { IIngress } from "kubernetes-models/networking.k8s.io/v1/Ingress";
import { anyHost, hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { withoutObject } from "../../../model/state/objects/edit-objects.ts";
import type { ObjectRecord } from "../../../model/state/objects/records.ts";
import {
  describeObject,
  findObject,
  hasRecord,
  type ObjectName,
  recordsOf,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import { activeRules } from "../../../model/state/routes/active-rules.ts";
import {
  isPlaceholder,
  type PlaceholderCause,
  placeholderLabel,
  placeholderNameOf,
} from "../../../model/state/routes/placeholders.ts";
import type {
  HeldBackend,
  RouteRecord,
  RouteRule,
} from "../../../model/state/routes/route-record.ts";
import { createRouteFinder } from "../../services/review/opened-routes.ts";
import type { Findings } from "../findings.ts";
import type { KubeObject, ObjectMeta } from "../object.ts";
import type { CleanUpScope, GuardContext } from "../resource.ts";
import { StatusError } from "../status.ts";

export type PathMatch = Pick<RouteRule, "host" | "path" | "isExact">;

const maxListedPaths = 3;

/** `users` extends the maintenance mode to other spellings of the URL. */
export function toClosedRule({ host, path, isExact }: PathMatch): RouteRule {
  const targets: RouteRule["targets"] = [{ options: { isInMaintenance: true, users: [] } }];
  return { host, path, ...(isExact && { isExact }), isFallback: true, targets };
}

/** Returns whether the object is a placeholder, which is an alert. */
export function reportPlaceholder(findings: Findings, metadata: ObjectMeta | undefined): boolean {
  const cause = metadata?.labels?.[placeholderLabel];
  if (cause === undefined) return false;
  findings.alert(
    `metadata.labels[${placeholderLabel}]`,
    `it serves nobody, in place of a restricted object that was ${cause}. Give its paths a valid route, or delete this one to lift the restriction`,
  );
  return true;
}

export async function closePaths(
  origin: ObjectName,
  cause: PlaceholderCause,
  {
    matches,
    backends,
  }: { readonly matches: readonly PathMatch[]; readonly backends: readonly HeldBackend[] },
  context: GuardContext,
): Promise<void> {
  const { state } = context.view;
  if (matches.length === 0 && backends.length === 0) return;
  const name = placeholderNameOf(origin);
  const existing = findObject(state, name);
  const earlier = hasRecord(existing, "route") ? existing.record : undefined;
  const all = [...matches, ...(earlier?.rules ?? [])];
  const byName = new Map(all.map((match) => [hostRouteName(match), toClosedRule(match)]));
  const rules = [...byName.values()];
  const held = [...backends, ...(earlier?.heldBackends ?? [])];
  const heldBackends = [
    ...new Map(held.map((each) => [`${each.name} ${each.port}`, each])).values(),
  ];
  const record: RouteRecord = { type: "route", rules, ...(held.length > 0 && { heldBackends }) };
  await store({ name, cause, document: toIngress(rules), record }, context);
  if (matches.length === 0)
    return context.findings.warn(
      "",
      `published ports that lead to its backends stay closed to the public until the ${describeObject(origin)} exists`,
    );
  // The earlier paths may have a route again, which takes precedence.
  const closed = [...new Set(matches.map(hostRouteName))];
  const listed = closed.slice(0, maxListedPaths).join(", ");
  context.findings.warn(
    "",
    `requests for ${listed}${closed.length > maxListedPaths ? " and more" : ""} get 503 until they have their own route, so that no broader route can serve them to everyone. To end that, delete the ${describeObject(name)}`,
  );
}

export async function closeGateway(origin: ObjectName, context: GuardContext): Promise<void> {
  const name = placeholderNameOf(origin);
  const document = {
    apiVersion: "gateway.networking.k8s.io/v1",
    kind: "Gateway",
    spec: {
      gatewayClassName: "skein",
      listeners: [{ name: "closed", port: 80, protocol: "HTTP" }],
    },
  };
  const record: ObjectRecord = { type: "gateway", listeners: [] };
  await store({ name, cause: "refused", document, record }, context);
  context.findings.warn(
    "",
    `the routes of the ${describeObject(origin)} admit nobody until it exists. To leave their paths to other routes, delete the ${describeObject(name)}`,
  );
}

function toIngress(matches: readonly PathMatch[]): IIngress {
  const backend = { service: { name: "closed", port: { number: 80 } } };
  const rules = matches.map(({ host, path, isExact }) => ({
    ...(host !== anyHost && { host }),
    http: { paths: [{ path, pathType: isExact ? "Exact" : "Prefix", backend } as const] },
  }));
  const spec = rules.length > 0 ? { rules } : { defaultBackend: backend };
  return { apiVersion: "networking.k8s.io/v1", kind: "Ingress", spec };
}

type Placeholder = {
  readonly name: ObjectName;
  readonly cause: PlaceholderCause;
  readonly document: KubeObject;
  readonly record: ObjectRecord;
};

/** It passes the caller's admission, so it closes only what the caller could route. */
async function store({ name, cause, document, record }: Placeholder, context: GuardContext) {
  const existing = findObject(context.view.state, name);
  if (existing && !isPlaceholder(existing))
    throw new StatusError(
      "Conflict",
      `The ${describeObject(name)} has the name that a placeholder needs. Rename it.`,
    );
  await context.submit({
    kind: "put_object",
    object: {
      ...name,
      uid: existing?.uid ?? context.newUid(),
      generation: (existing?.generation ?? 0) + 1,
      labels: { [placeholderLabel]: cause },
      owners: [],
      hasFinalizers: false,
      body: context.encode(document),
    },
    record,
    basedOn: existing?.version ?? 0,
    nowMs: context.nowMs,
  });
}

export async function removeObsoletePlaceholders(
  scope: CleanUpScope,
  { view: { state }, submit, nowMs }: GuardContext,
): Promise<void> {
  const obsolete = [...listObsoleteRoutes(state, scope), ...listObsoleteGateways(state, scope)];
  for (const { kind, namespace, name, version } of obsolete)
    await submit({
      kind: "delete_object",
      object: { kind, namespace, name },
      basedOn: version,
      nowMs,
    });
}

function listObsoleteRoutes(state: ClusterState, scope: CleanUpScope): readonly StoredObject[] {
  const placeholders = [...recordsOf(state, "route", scope.namespace).values()].filter(
    isPlaceholder,
  );
  if (placeholders.length === 0) return [];
  const without = placeholders.reduce(withoutObject, state);
  const findRoute = createRouteFinder(without);
  const origins = new Map(
    recordsOf(without, "route", scope.namespace)
      .values()
      .map((each) => [placeholderNameOf(each).name, each]),
  );
  return placeholders.filter((placeholder) => {
    const { name, record, labels, version } = placeholder;
    const isRefused = labels[placeholderLabel] === "refused";
    const origin = origins.get(name);
    // An older object is one whose update was refused, or whose removal is under way.
    const isWritten = origin !== undefined && origin.version > version;
    // After a refusal, the rest of the manifest may still bring the broader route.
    const awaitsRoutes = isRefused && !scope.isDeletion;
    if (record.rules.length === 0) return origin === undefined ? !awaitsRoutes : isWritten;
    return record.rules.every((rule) => {
      if (findRoute(rule) === undefined) return !awaitsRoutes;
      const own = activeRules(without).get(hostRouteName(rule));
      const successor = own && !own.isFallback ? findObject(state, own.object) : undefined;
      return successor !== undefined && successor.version > version;
    });
  });
}

function listObsoleteGateways(state: ClusterState, scope: CleanUpScope): readonly StoredObject[] {
  const gateways = [...recordsOf(state, "gateway", scope.namespace).values()];
  return gateways.filter(isPlaceholder).filter((placeholder) => {
    const isOrigin = ({ namespace, name }: Omit<ObjectName, "kind">) =>
      namespace === placeholder.namespace &&
      placeholderNameOf({ kind: "Gateway", namespace, name }).name === placeholder.name;
    const hasRoutes = recordsOf(state, "route")
      .values()
      .some(({ record }) => record.parents?.some(isOrigin));
    return gateways.some(isOrigin) || (scope.isDeletion && !hasRoutes);
  });
}
