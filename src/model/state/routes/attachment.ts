// Attaches routes to the listeners of gateways.

import { anyHost } from "../../spec/network/ingress-patterns.ts";
import { matchesSelector } from "../../spec/pods/label-selector.ts";
import type { ClusterState } from "../cluster-state.ts";
import {
  findObject,
  hasRecord,
  namespaceLabels,
  type ObjectWith,
} from "../objects/stored-object.ts";
import type { GatewayListener, RouteParent } from "./route-record.ts";

type Attachment = {
  readonly listeners: readonly GatewayListener[];
  /** Why there are no listeners. */
  readonly refusal?: "no_gateway" | "no_listener" | "namespace" | "host";
};

/** Stands for a missing gateway of a route from before cluster version 10. */
const implicitListener: GatewayListener = { name: "", port: 80, host: anyHost, namespaces: [] };

export function hasGateway(state: ClusterState, { namespace, name }: RouteParent): boolean {
  return hasRecord(findObject(state, { kind: "Gateway", namespace, name }), "gateway");
}

export function attachRoute(
  state: ClusterState,
  { namespace, record }: Pick<ObjectWith<"route">, "namespace" | "record">,
  parent: RouteParent,
): Attachment {
  const gateway = findObject(state, { ...parent, kind: "Gateway" });
  if (!hasRecord(gateway, "gateway")) {
    return parent.isOptional
      ? { listeners: [implicitListener] }
      : { listeners: [], refusal: "no_gateway" };
  }
  const named = gateway.record.listeners.filter(
    ({ name, port }) => name === (parent.listener ?? name) && port === (parent.port ?? port),
  );
  if (named.length === 0) return { listeners: [], refusal: "no_listener" };
  const labels = namespaceLabels(state, namespace);
  const allowed = named.filter(({ namespaces }) => matchesSelector(namespaces, labels));
  if (allowed.length === 0) return { listeners: [], refusal: "namespace" };
  const hosts = [...new Set(record.rules.map(({ host }) => host))];
  const listeners = allowed.filter(({ host, tls }) =>
    hosts.some((own) => {
      const common = intersectHosts(own, host);
      // A certificate needs a host name.
      return common !== undefined && !(tls && common === anyHost);
    }),
  );
  return listeners.length > 0 ? { listeners } : { listeners, refusal: "host" };
}

/**
 * Returns the narrower of two host patterns, or undefined if no name matches both. A route's
 * wildcard stands for one label, since its namespace owns no deeper names.
 */
export function intersectHosts(route: string, listener: string): string | undefined {
  if (coversHost(listener, route)) return route;
  const isInherited = route === anyHost || route === listener.replace(/^[^.*]+/, "*");
  return isInherited ? listener : undefined;
}

function coversHost(pattern: string, host: string): boolean {
  if (pattern === anyHost || pattern === host) return true;
  return pattern.startsWith("*.") && host.endsWith(pattern.slice(1));
}
