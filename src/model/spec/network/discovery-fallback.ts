// Adapts specs to a cluster whose version does not support service discovery yet.

import type { ServiceSpec } from "../service-spec.ts";
import { networksOf } from "./network-names.ts";

/** Whether a service needs service discovery, which release 0.1 lacks. */
export function needsDiscovery({ network, template, ports }: ServiceSpec): boolean {
  return (
    network !== undefined ||
    template.networkMode !== undefined ||
    ports.some(({ protocol }) => protocol === "udp")
  );
}

/**
 * Strips network settings for a cluster without service discovery, where all services can reach
 * each other. Returns undefined if that would lose more than DNS names: isolation is never dropped.
 */
export function withoutDiscovery(specs: readonly ServiceSpec[]): ServiceSpec[] | undefined {
  const plain = specs.map(({ network: _network, ...spec }) => spec);
  return plain.some(needsDiscovery) || specs.some(restrictsAccess) || hasDisjointNetworks(specs)
    ? undefined
    : plain;
}

function restrictsAccess({ network: { allow, attachments = [] } = {} }: ServiceSpec): boolean {
  return allow !== undefined || attachments.some(({ isInternal, subnet }) => isInternal || subnet);
}

function hasDisjointNetworks(specs: readonly ServiceSpec[]): boolean {
  const all = specs.map(networksOf);
  return all.some((one) => all.some((other) => one.isDisjointFrom(other)));
}
