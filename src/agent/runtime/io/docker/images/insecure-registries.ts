// Reads the engine's `insecure-registries` setting.

import { lookup } from "node:dns/promises";
import { BlockList, isIPv6 } from "node:net";
import { z } from "zod";
import { type Abortable, raceAbort } from "../../../../../lib/index.ts";
import type { DockerEngine } from "../docker-engine.ts";

const configSchema = z.object({
  IndexConfigs: z.record(z.string(), z.object({ Secure: z.boolean() })).nullish(),
  InsecureRegistryCIDRs: z.array(z.string()).nullish(),
});

export async function isInsecureRegistry(
  engine: DockerEngine,
  registry: string,
  { signal }: Abortable,
): Promise<boolean> {
  const info = await engine.info({ signal });
  const { IndexConfigs, InsecureRegistryCIDRs } = configSchema.parse(info.RegistryConfig ?? {});
  const named = IndexConfigs?.[registry];
  if (named) return !named.Secure;
  const ranges = new BlockList();
  for (const range of InsecureRegistryCIDRs ?? []) {
    const [network = "", prefix] = range.split("/");
    ranges.addSubnet(network, Number(prefix), familyOf(network));
  }
  const addresses = await raceAbort(lookup(registry.replace(/:\d+$/, ""), { all: true }), signal);
  return addresses.every(({ address }) => ranges.check(address, familyOf(address)));
}

function familyOf(address: string) {
  return isIPv6(address) ? "ipv6" : "ipv4";
}
