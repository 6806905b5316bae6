// Builds the DNS settings that point a Docker container at the cluster's resolver.

import type { HostConfig } from "dockerode";
import type { ContainerRequest, EngineDns } from "../../container-runtime.ts";
import { clientDomainNdots } from "../../discovery-settings.ts";

/**
 * The default of every resolver. Setting any option stops the engine from copying the host's
 * options.
 */
const neutralOption = "attempts:2";

/**
 * Makes the cluster's resolver the only name server, because musl queries all servers in parallel.
 * Returns undefined if there is no resolver or the container has no network of its own.
 */
export function buildDnsSettings(
  { discovery, template: { engine }, networkOf }: ContainerRequest,
  network: string,
  defaults: EngineDns = {},
): Pick<HostConfig, "Dns" | "DnsSearch" | "DnsOptions"> | undefined {
  if (discovery === undefined || networkOf !== undefined || network === "none") return undefined;
  const search = (engine?.dnsSearch ?? defaults.dnsSearch ?? []).filter((domain) => domain !== ".");
  const options = engine?.dnsOptions ?? defaults.dnsOptions ?? [];
  if (network === "host") {
    return {
      Dns: [discovery.resolver],
      DnsSearch: [discovery.clientDomain, ...search],
      DnsOptions: [...options.filter((option) => !isNdotsOption(option)), clientDomainNdots],
    };
  }
  // Query `db` before `db.example.com`. On other networks the engine does this itself, and stops
  // forwarding single-label names if `ndots` is set.
  const needsNdots = network === "bridge" && search.length > 0 && !options.some(isNdotsOption);
  const all = needsNdots ? [...options, "ndots:0"] : options;
  return {
    Dns: [discovery.resolver],
    DnsSearch: search.length > 0 ? search : ["."],
    DnsOptions: all.length > 0 ? [...all] : [neutralOption],
  };
}

function isNdotsOption(option: string): boolean {
  return option.startsWith("ndots:");
}
