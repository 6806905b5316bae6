// Builds the DNS settings that point a Docker container at the cluster's resolver.

import type { HostConfig } from "dockerode";
import type { ContainerRequest, EngineDns } from "../../container-runtime.ts";
import { clientDomainNdots } from "../../discovery-settings.ts";
import { clusterSearchDomains } from "../../sandbox.ts";

type DnsSettings = Pick<HostConfig, "Dns" | "DnsSearch" | "DnsOptions">;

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
  request: ContainerRequest,
  network: string,
  defaults: EngineDns = {},
): DnsSettings | undefined {
  const { discovery, template, networkOf } = request;
  const { engine } = template;
  if (networkOf !== undefined || network === "none") return undefined;
  if (request.pod !== undefined) return buildPodDns(request, defaults);
  if (discovery === undefined) return undefined;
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

/** Adds a pod's own settings to their base. The engine fills an empty list from the host's. */
function buildPodDns(
  { discovery, template, pod }: ContainerRequest,
  defaults: EngineDns,
): DnsSettings {
  const {
    base = "cluster",
    servers = [],
    searches = [],
    options = [],
  } = template.sandbox?.dns ?? {};
  if (base === "none") {
    return {
      Dns: servers,
      DnsSearch: searches.length > 0 ? searches : ["."],
      DnsOptions: options.length > 0 ? options : [neutralOption],
    };
  }
  if (base === "host" || discovery === undefined)
    return { Dns: servers, DnsSearch: searches, DnsOptions: options };
  const domains = [
    ...(template.networkMode === "host" ? [discovery.clientDomain] : []),
    ...clusterSearchDomains(pod?.namespace ?? ""),
    ...(defaults.dnsSearch ?? []),
    ...searches,
  ];
  return {
    Dns: [discovery.resolver, ...servers],
    DnsSearch: [...new Set(domains)].filter((domain) => domain !== "."),
    DnsOptions: options.some(isNdotsOption) ? options : [clientDomainNdots, ...options],
  };
}

function isNdotsOption(option: string): boolean {
  return option.startsWith("ndots:");
}
