// Tells the entries of `ports` that ask to be open to everyone from those that only get the default.

import type { PortSpec, ServiceSpec } from "../service-spec.ts";
import { formatPortSpec, formatRequestedPorts } from "./port-claims.ts";

/** Whether the port's entry names an address, which may be `0.0.0.0`. */
export function namesAddress({ publicPorts }: ServiceSpec, port: PortSpec): boolean {
  return port.address !== undefined || publicPorts?.includes(identifyEntry(port)) === true;
}

/** Records that the entries of these ports name the wildcard address. */
export function withPublicPorts(spec: ServiceSpec, ports: readonly PortSpec[]): ServiceSpec {
  if (ports.length === 0) return spec;
  return { ...spec, publicPorts: [...new Set(ports.map(identifyEntry))].sort() };
}

/** Omits the target of a fixed port, since a rollback may restore an earlier one. */
function identifyEntry(port: PortSpec): string {
  const isFixed = port.published !== undefined && port.among === undefined;
  return isFixed ? `${formatRequestedPorts(port)}/${port.protocol}` : formatPortSpec(port);
}

/** Removes the settings that decide whether a port is private. */
export function withoutPublicPorts(spec: ServiceSpec): ServiceSpec {
  const { publicPorts, keepsPortsOpen, keeps9200Private, formerRoutes, ...rest } = spec;
  return (publicPorts ?? keepsPortsOpen ?? keeps9200Private ?? formerRoutes) ? rest : spec;
}

/** Formats what makes a port's entry name the wildcard address. */
export function formatPublicEntry({ template }: ServiceSpec, port: PortSpec): string {
  if (template.sandbox) return "hostIP: 0.0.0.0";
  // The short form means mode `host` only without a published port.
  const isShort = (port.mode === "host") === ((port.among ?? port.published) === undefined);
  if (!isShort) return "host_ip: 0.0.0.0";
  return formatPortSpec({ ...port, address: "0.0.0.0" }).replace(/\/tcp$/, "");
}
