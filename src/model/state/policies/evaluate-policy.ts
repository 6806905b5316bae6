// Decides whether network policies allow a connection.

import { matchesSelector } from "../../spec/pods/label-selector.ts";
import { isInRange, parseCidr } from "../network/address-range.ts";
import {
  type Direction,
  namespaceNameLabel,
  type PolicyPeer,
  type PolicyPort,
  type PolicyRule,
  type PortRange,
  type TaskPolicy,
} from "./policy-record.ts";

/** One end of a connection. */
export type Party = {
  readonly namespace?: string | undefined;
  readonly address?: string | undefined;
  readonly policy?: TaskPolicy | undefined;
};

/** The port on which the destination listens, after any translation by a frontend. */
export type TargetPort = { readonly protocol: PortRange["protocol"]; readonly port: number };

/** A client of a published port. Its address does not travel between nodes. */
export const externalClient: Party = {};

/**
 * The proxy, when it serves a route. It stands in for the usual ingress controllers, so that
 * policies written for them keep their meaning.
 */
export const ingressProxies: readonly Party[] = (
  [
    ["ingress-nginx", "ingress-nginx"],
    ["traefik", "traefik"],
    ["kube-system", "traefik"],
  ] as const
).map(([namespace, name]) => ({
  namespace,
  policy: {
    namespaceLabels: { name: namespace, "app.kubernetes.io/name": namespace },
    labels: {
      "app.kubernetes.io/name": name,
      "app.kubernetes.io/instance": name,
      "app.kubernetes.io/component": "controller",
    },
  },
}));

/** Returns the direction whose rules deny a connection, or undefined if it is allowed. */
export function findDeniedDirection(
  from: Party,
  to: Party,
  target: TargetPort,
): Direction | undefined {
  const hasPort = (port: PolicyPort) => {
    const range = resolvePort(port, to);
    return (
      range?.protocol === target.protocol && range.first <= target.port && target.port <= range.last
    );
  };
  const allows = (rules: readonly PolicyRule[] | undefined, peer: Party) =>
    rules?.some((rule) => (rule.ports?.some(hasPort) ?? true) && matchesPeers(rule, peer)) ?? true;
  if (!allows(from.policy?.egress, to)) return "egress";
  return allows(to.policy?.ingress, from) ? undefined : "ingress";
}

/** Undefined if the destination has no port of that name. */
export function resolvePort(wanted: PolicyPort, { policy }: Party): PortRange | undefined {
  if (!("name" in wanted)) return wanted;
  const { name, protocol } = wanted;
  const found = policy?.ports?.find((each) => each.name === name && each.protocol === protocol);
  return found && { protocol, first: found.port, last: found.port };
}

export function matchesPeers({ peers }: PolicyRule, party: Party): boolean {
  return peers?.some((peer) => matchesPeer(peer, party)) ?? true;
}

function matchesPeer(peer: PolicyPeer, { namespace, address, policy }: Party): boolean {
  if ("cidrs" in peer) {
    if (address === undefined) return peer.cidrs.includes("0.0.0.0/0");
    return !peer.isExternal && peer.cidrs.some((cidr) => isInRange(parseCidr(cidr), address));
  }
  return (
    namespace !== undefined &&
    matchesSelector(peer.pods, policy?.labels ?? {}) &&
    matchesSelector(peer.namespaces, {
      ...policy?.namespaceLabels,
      [namespaceNameLabel]: namespace,
    })
  );
}
