import { usualAttachment } from "../../../model/spec/network/network-names.ts";
import type { Attachment } from "../../../model/spec/network/network-spec.ts";
import { replaceAddresses } from "../../../model/spec/network/replace-addresses.ts";
import type { Tree } from "../../schema/tree.ts";
import type { CompiledService } from "../compile-service.ts";
import type { Membership, Networks } from "./compile-networks.ts";

/**
 * Adds to the network memberships the static addresses and subnets that services refer to in their
 * settings. Unreferenced ones are dropped.
 */
export function withChosenAddresses(
  memberships: ReadonlyMap<string, Membership>,
  services: readonly CompiledService[],
  networks: Networks,
): ReadonlyMap<string, Membership> {
  // An external network may be the LAN, whose addresses are meaningful outside the cluster.
  const ipamOf = (key: string) => {
    const { network, section } = networks.get(key) ?? {};
    return network?.isExternal ? undefined : section?.entries.get("ipam")?.value;
  };
  if (!networks.keys().some(ipamOf)) return memberships;
  const toldAnybody = toldTo(services);
  const chosen = new Map(memberships);
  // The containers of a pod share their membership.
  for (const [membership, pod] of Map.groupBy(services, ({ spec }) => memberships.get(spec.name))) {
    if (membership === undefined || membership.mode !== undefined) continue;
    const before = membership.attachments.length > 0 ? membership.attachments : [usualAttachment];
    const told = toldTo(pod);
    const attachments = before.map((on): Attachment => {
      const subnet = subnetOf(ipamOf(on.key));
      if (subnet === undefined) return on;
      const address = addressOn(on.key, pod);
      return {
        ...on,
        ...(address !== undefined && toldAnybody.has(address) && { subnet, address }),
        ...(told.has(subnet) && { subnet }),
      };
    });
    if (attachments.every(({ subnet }) => subnet === undefined)) continue;
    for (const { spec } of pod) chosen.set(spec.name, { ...membership, attachments });
  }
  return chosen;
}

function toldTo(services: readonly CompiledService[]): ReadonlySet<string> {
  const told = new Set<string>();
  for (const { spec } of services) replaceAddresses(spec.template, (each) => void told.add(each));
  return told;
}

function addressOn(key: string, pod: readonly CompiledService[]): string | undefined {
  const entries = pod.flatMap(({ section }) => section.references("networks"));
  const value = entries
    .find(({ name }) => name === key)
    ?.section.entries.get("ipv4_address")?.value;
  return value?.kind === "scalar" ? value.text : undefined;
}

function subnetOf(ipam: Tree | undefined): string | undefined {
  const at = (tree: Tree | undefined, key: string) =>
    tree?.kind === "map" ? tree.entries.get(key)?.value : undefined;
  const config = at(ipam, "config");
  return (config?.kind === "list" ? config.items : [])
    .map((item) => at(item, "subnet"))
    .flatMap((value) => (value?.kind === "scalar" ? value.text : []))
    .find((text) => !text.includes(":"));
}
