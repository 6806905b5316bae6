import type { ServiceSpec } from "../service-spec.ts";
import { networksOf } from "./network-names.ts";

/** Whether a service asks for something that version 0.1, which had no names, cannot do. */
export function needsNames({ network, template, ports }: ServiceSpec): boolean {
  return (
    network !== undefined ||
    template.networkMode !== undefined ||
    ports.some(({ protocol }) => protocol === "udp")
  );
}

/**
 * The services for a cluster that has no names yet, where all reach each other. Undefined where
 * more would be lost than names: what keeps anything apart is never left out.
 */
export function withoutNames(specs: readonly ServiceSpec[]): ServiceSpec[] | undefined {
  const plain = specs.map(({ network: _network, ...spec }) => spec);
  return plain.some(needsNames) || specs.some(isClosed) || areSomeApart(specs) ? undefined : plain;
}

function isClosed({ network: { allow, attachments = [] } = {} }: ServiceSpec): boolean {
  return allow !== undefined || attachments.some(({ isInternal, subnet }) => isInternal || subnet);
}

function areSomeApart(specs: readonly ServiceSpec[]): boolean {
  const all = specs.map(networksOf);
  return all.some((one) => all.some((other) => one.isDisjointFrom(other)));
}
