// Finds container bridges and address conflicts in the host's routing table.

import { type AddressRange, isInRange, numberToIpv4, parseCidr } from "../../model/state/index.ts";

/** A network that the host has a route to. */
export type KernelRoute = AddressRange & { readonly device: string; readonly isDirect: boolean };

/** Parses an IPv4 address of the tables in `/proc/net`, which are little-endian hexadecimal. */
export function parseKernelAddress(hex = ""): number {
  return Number.parseInt(hex.match(/../g)?.reverse().join("") ?? "", 16);
}

/** Parses `/proc/net/route`. */
export function parseKernelRoutes(text: string): readonly KernelRoute[] {
  return text
    .trim()
    .split("\n")
    .slice(1)
    .map((line) => {
      const { 0: device = "", 1: destination, 2: gateway, 7: mask } = line.split(/\s+/);
      const size = 2 ** 32 - parseKernelAddress(mask);
      return {
        device,
        first: parseKernelAddress(destination),
        size,
        isDirect: parseKernelAddress(gateway) === 0,
      };
    });
}

/**
 * Parses `ip -4 -oneline route show table all`. Skips routes that lead nowhere, and local routes on
 * the loopback interface, which is how a service address range is routed.
 */
export function parseRouteTables(text: string): readonly KernelRoute[] {
  const lines = text.matchAll(/^(local )?([\d.]+)(\/\d+)? (.*?)\bdev (\S+)/gm);
  return [...lines].flatMap(([, local, address, length, nextHop = "", device = ""]) =>
    local && length && device === "lo"
      ? []
      : {
          ...parseCidr(`${address}${length ?? "/32"}`),
          device,
          isDirect: !nextHop.includes("via"),
        },
  );
}

const engineBridge = /^(?:docker0|br-[0-9a-f]{12}|(?:cni-)?podman\d+)$/;
const defaultBridge = /^(?:docker|(?:cni-)?podman)0$/;

export function isEngineBridge(device: string): boolean {
  return engineBridge.test(device);
}

/**
 * Finds container bridges: by the names that engines use, or because one of `containers` is in it.
 */
export function findBridges(
  routes: readonly KernelRoute[],
  containers: readonly string[],
): readonly KernelRoute[] {
  const uplinks = new Set(routes.filter(({ isDirect }) => !isDirect).map(({ device }) => device));
  const hasContainer = (route: KernelRoute) =>
    /^[\w.-]+$/.test(route.device) &&
    route.size <= widestNetwork &&
    !uplinks.has(route.device) &&
    containers.some((address) => isInRange(route, address));
  return routes.filter(
    (route) => route.isDirect && (isEngineBridge(route.device) || hasContainer(route)),
  );
}

/**
 * Lists the subnets in which this node's next container may appear. The bridge of a named network
 * can only be inferred from the containers already on it.
 */
export function listContainerSubnets(
  bridges: readonly KernelRoute[],
  containers: readonly string[],
  { hasChosenNetwork = false }: { readonly hasChosenNetwork?: boolean | undefined } = {},
): readonly string[] {
  const used = bridges.filter((bridge) => containers.some((address) => isInRange(bridge, address)));
  const fits = ({ device }: KernelRoute) => defaultBridge.test(device) !== hasChosenNetwork;
  const possible = used.some(fits) ? used : [...used, ...bridges.filter(fits)];
  return (possible.length > 0 ? possible : bridges).map(formatCidr);
}

function formatCidr({ first, size }: AddressRange): string {
  return `${numberToIpv4(first)}/${32 - Math.log2(size)}`;
}

/** Wider routes act as default routes, such as the two /1 routes of a VPN. */
const widestNetwork = 2 ** 24;

/** Describes a network that the host could no longer reach if `range` became local. */
export function findRangeConflict(
  routes: readonly Omit<KernelRoute, "isDirect">[],
  range: AddressRange,
): string | undefined {
  const conflict = routes.find((route) => route.size <= widestNetwork && overlaps(route, range));
  return conflict && `${formatCidr(conflict)} on ${conflict.device}`;
}

export function overlaps(one: AddressRange, other: AddressRange): boolean {
  return one.first < other.first + other.size && other.first < one.first + one.size;
}
