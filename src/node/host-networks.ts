// Finds the IPv4 networks that a host uses, which a service address range would hide from it.

import { readFile } from "node:fs/promises";
import { z } from "zod";
import { type AddressRange, parseCidr } from "../model/state/index.ts";
import { type KernelRoute, parseKernelAddress } from "../proxy/discovery/host-routes.ts";
import { readAllRoutes } from "../proxy/discovery/io/local-range.ts";

export type HostNetworks = {
  readonly routes: readonly KernelRoute[];
  /**
   * Addresses that have no route of their own, because they lie behind the default gateway or are
   * not assigned yet. They only guide the choice of a private range.
   */
  readonly hints: readonly AddressRange[];
};

/** The files that `findNetworkHints` reads. With systemd-resolved, the second has the servers. */
export const hintFiles = {
  resolvers: ["/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"],
  dockerSettings: ["/etc/docker/daemon.json"],
  sockets: ["/proc/net/tcp"],
} as const;

type HintTexts = { readonly [kind in keyof typeof hintFiles]: string };

export async function readHostNetworks(): Promise<HostNetworks> {
  const read = async (paths: readonly string[]) => {
    const texts = await Promise.all(paths.map((path) => readFile(path, "utf8").catch(() => "")));
    return texts.join("\n");
  };
  const hints = findNetworkHints({
    resolvers: await read(hintFiles.resolvers),
    dockerSettings: await read(hintFiles.dockerSettings),
    sockets: await read(hintFiles.sockets),
  });
  return { routes: await readAllRoutes(), hints };
}

/** Lists the host's name servers, the peers of its TCP connections, and Docker's configured pools. */
export function findNetworkHints(texts: HintTexts): readonly AddressRange[] {
  const hints = listDockerNetworks(texts.dockerSettings).map(parseCidr);
  for (const [, address] of texts.resolvers.matchAll(/^nameserver\s+(\S+)/gm))
    hints.push(parseCidr(`${address}/32`));
  for (const [, peer] of texts.sockets.matchAll(/^ *\d+: \S+ ([0-9A-F]{8}):/gm))
    hints.push({ first: parseKernelAddress(peer), size: 1 });
  // The addresses of `bip` and the like need not be the first of their network.
  return hints
    .filter(({ first, size }) => Number.isInteger(first) && Number.isInteger(size))
    .map(({ first, size }) => ({ first: first - (first % size), size }));
}

const dockerSettingsSchema = z.object({
  bip: z.string().optional(),
  "default-address-pools": z.array(z.object({ base: z.string() })).default([]),
});

/** Docker takes new networks from its pools without regard to the route of the service range. */
function listDockerNetworks(settings: string): readonly string[] {
  try {
    const { bip, "default-address-pools": pools } = dockerSettingsSchema.parse(
      JSON.parse(settings),
    );
    return [...pools.map(({ base }) => base), ...(bip === undefined ? [] : [bip])];
  } catch {
    // The file is missing, or Docker would not start with it either.
    return [];
  }
}
