import { defaultAttachment } from "../../../model/spec/network/network-names.ts";
import type { NetworkAttachment } from "../../../model/spec/network/network-spec.ts";
import { replaceAddresses } from "../../../model/spec/network/replace-addresses.ts";
import type { Tree } from "../../schema/tree.ts";
import type { CompiledService } from "../compile-service.ts";
import type { NetworkMembership, Networks } from "./compile-networks.ts";

/**
 * Adds to the network memberships the static addresses and subnets that services refer to in their
 * settings. Unreferenced ones are dropped.
 */
export function withStaticAddresses(
  memberships: ReadonlyMap<string, NetworkMembership>,
  services: readonly CompiledService[],
  networks: Networks,
): ReadonlyMap<string, NetworkMembership> {
  // An external network may be the LAN, whose addresses are meaningful outside the cluster.
  const findIpam = (key: string) => {
    const { network, section } = networks.get(key) ?? {};
    return network?.isExternal ? undefined : section?.entries.get("ipam")?.value;
  };
  if (!networks.keys().some(findIpam)) return memberships;
  const referencedByAny = findReferencedAddresses(services);
  const result = new Map(memberships);
  // The containers of a pod share their membership.
  for (const [membership, pod] of Map.groupBy(services, ({ spec }) => memberships.get(spec.name))) {
    if (membership === undefined || membership.mode !== undefined) continue;
    const before = membership.attachments.length > 0 ? membership.attachments : [defaultAttachment];
    const referenced = findReferencedAddresses(pod);
    const attachments = before.map((attachment): NetworkAttachment => {
      const subnet = findIpv4Subnet(findIpam(attachment.key));
      if (subnet === undefined) return attachment;
      const address = findStaticAddress(attachment.key, pod);
      return {
        ...attachment,
        ...(address !== undefined && referencedByAny.has(address) && { subnet, address }),
        ...(referenced.has(subnet) && { subnet }),
      };
    });
    if (attachments.every(({ subnet }) => subnet === undefined)) continue;
    for (const { spec } of pod) result.set(spec.name, { ...membership, attachments });
  }
  return result;
}

function findReferencedAddresses(services: readonly CompiledService[]): ReadonlySet<string> {
  const referenced = new Set<string>();
  for (const { spec } of services)
    replaceAddresses(spec.template, (each) => void referenced.add(each));
  return referenced;
}

function findStaticAddress(key: string, pod: readonly CompiledService[]): string | undefined {
  const entries = pod.flatMap(({ section }) => section.references("networks"));
  const value = entries
    .find(({ name }) => name === key)
    ?.section.entries.get("ipv4_address")?.value;
  return value?.kind === "scalar" ? value.text : undefined;
}

function findIpv4Subnet(ipam: Tree | undefined): string | undefined {
  const at = (tree: Tree | undefined, key: string) =>
    tree?.kind === "map" ? tree.entries.get(key)?.value : undefined;
  const config = at(ipam, "config");
  return (config?.kind === "list" ? config.items : [])
    .map((item) => at(item, "subnet"))
    .flatMap((value) => (value?.kind === "scalar" ? value.text : []))
    .find((text) => !text.includes(":"));
}
