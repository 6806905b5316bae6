import { type AddressRange, addressText, isInRange } from "../../model/state/index.ts";

/** A network that the machine has a route to. */
export type MachineRoute = AddressRange & { readonly device: string; readonly isDirect: boolean };

/** Reads `/proc/net/route`, whose addresses are hexadecimal with the lowest octet first. */
export function readRoutes(text: string): readonly MachineRoute[] {
  const numberOf = (hex = "") => Number.parseInt(hex.match(/../g)?.reverse().join("") ?? "", 16);
  return text
    .trim()
    .split("\n")
    .slice(1)
    .map((line) => {
      const { 0: device = "", 1: destination, 2: gateway, 7: mask } = line.split(/\s+/);
      const size = 2 ** 32 - numberOf(mask);
      return { device, first: numberOf(destination), size, isDirect: numberOf(gateway) === 0 };
    });
}

const engineBridge = /^(?:docker0|br-[0-9a-f]{12}|(?:cni-)?podman\d+)$/;
const defaultBridge = /^(?:docker|(?:cni-)?podman)0$/;

/** Networks of containers: those that engines name, and any other in which one of these is. */
export function bridgesOf(
  routes: readonly MachineRoute[],
  containers: readonly string[],
): readonly MachineRoute[] {
  const uplinks = new Set(routes.filter(({ isDirect }) => !isDirect).map(({ device }) => device));
  const holdsOne = (route: MachineRoute) =>
    /^[\w.-]+$/.test(route.device) &&
    route.size <= widestNetwork &&
    !uplinks.has(route.device) &&
    containers.some((address) => isInRange(route, address));
  return routes.filter(
    (route) => route.isDirect && (engineBridge.test(route.device) || holdsOne(route)),
  );
}

/**
 * Where this node's next container may be. Which bridge a network chosen by name has, only the
 * containers tell that are there already.
 */
export function subnetsOf(
  bridges: readonly MachineRoute[],
  containers: readonly string[],
  { hasChosenNetwork = false }: { readonly hasChosenNetwork?: boolean | undefined } = {},
): readonly string[] {
  const used = bridges.filter((bridge) => containers.some((address) => isInRange(bridge, address)));
  const fits = ({ device }: MachineRoute) => defaultBridge.test(device) !== hasChosenNetwork;
  const possible = used.some(fits) ? used : [...used, ...bridges.filter(fits)];
  return (possible.length > 0 ? possible : bridges).map(textOf);
}

function textOf({ first, size }: AddressRange): string {
  return `${addressText(first)}/${32 - Math.log2(size)}`;
}

/** A wider route is a way to everywhere, as the two halves that a VPN takes. */
const widestNetwork = 2 ** 24;

/** A network that the machine would lose if the range became its own, in words. */
export function clashWith(
  routes: readonly MachineRoute[],
  range: AddressRange,
): string | undefined {
  const clash = routes.find(
    ({ first, size }) =>
      size <= widestNetwork && first < range.first + range.size && range.first < first + size,
  );
  return clash && `${textOf(clash)} on ${clash.device}`;
}
