import type { IService } from "kubernetes-models/v1/Service";
import { privateRanges } from "../../../model/spec/network/address-ranges.ts";
import { intersectRanges } from "../../../model/spec/network/allow-list.ts";
import type { Findings } from "../findings.ts";
import {
  addressAnnotation,
  areAllPrivate,
  listRequestedAddresses,
} from "../routes/private-addresses.ts";
import { isConfirmedPublic, publicAnnotation } from "../routes/public-annotation.ts";
import { namesClass } from "../routes/read-classes.ts";
import { readSourceRanges } from "../routes/source-ranges.ts";

/** Names of the clouds' annotations that filter clients in other ways. */
const filterAnnotation =
  /allow-rules|deny-rules|allowed-(?:ip-ranges|service-tags)|firewall-(?:acl|id)|acl-id|security-group(?:s|-prefix-lists)$/;

/** Reads the client addresses that a load balancer allows, and reports the annotations it ignores. */
export function readBalancerSources(
  findings: Findings,
  { spec = {}, metadata }: IService,
): string[] | undefined {
  if (spec.type !== "LoadBalancer") return undefined;
  const read = (at: string, ranges: readonly string[] = []) =>
    ranges.some(Boolean) ? readSourceRanges(findings, at, ranges) : undefined;
  let allowed = read("spec.loadBalancerSourceRanges", spec.loadBalancerSourceRanges);
  for (const [key, text] of Object.entries(metadata?.annotations ?? {})) {
    const at = `metadata.annotations[${key}]`;
    const value = text.trim();
    if (value === "" || namesClass(key, value)) continue;
    if (key.endsWith("/load-balancer-source-ranges"))
      allowed = intersectRanges(allowed, read(at, value.split(",")));
    else reportIgnored(findings, at, key);
  }
  return allowed;
}

/**
 * For a Service that nothing else restricts, returns the clients that its ignored settings imply.
 * A new filter is refused, because its rules are kept at the cloud provider.
 */
export function inferBalancerSources(
  findings: Findings,
  service: IService,
  previous: IService | undefined,
): string[] | undefined {
  const { spec = {}, metadata } = service;
  if (spec.type !== "LoadBalancer" || isConfirmedPublic(service)) return undefined;
  const toOpen = `annotate the Service with ${publicAnnotation}: "true"`;
  const earlier = previous?.spec?.type === "LoadBalancer" ? previous.metadata?.annotations : {};
  for (const [key, text] of Object.entries(metadata?.annotations ?? {})) {
    if (text.trim() !== "" && filterAnnotation.test(key) && !earlier?.[key]?.trim())
      findings.forbidden(
        `metadata.annotations[${key}]`,
        `Skein would not enforce this, and would open the ports to everyone. Set spec.loadBalancerSourceRanges, or ${toOpen}`,
      );
  }
  const addresses = listRequestedAddresses(service);
  if (!areAllPrivate(addresses)) return undefined;
  findings.warn(
    "",
    `the ports answer only private networks, because the Service asks for the address ${addresses.join(", ")}. To open them to everyone, ${toOpen}`,
  );
  return [...privateRanges];
}

function reportIgnored(findings: Findings, at: string, key: string): void {
  if (filterAnnotation.test(key))
    findings.alert(at, "it keeps out no client. Set spec.loadBalancerSourceRanges instead");
  else if (addressAnnotation.test(key))
    findings.alert(at, "it has no effect: the ports are published on all addresses of every node");
  else if (/load-?balancer|metallb/i.test(key))
    findings.warn(at, "it has no effect, since the nodes' own proxies are the load balancer");
}
