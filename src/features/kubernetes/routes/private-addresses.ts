// Recognizes a request for a private address, by which an object says who its clients are.

import type { IService } from "kubernetes-models/v1/Service";
import { isAddressRange, privateKeyword } from "../../../model/spec/network/address-ranges.ts";
import { coversRange } from "../../../model/spec/network/allow-list.ts";

export const addressAnnotation = /loadbalancerips$|lb-?ipam.*ips$/i;

export function listRequestedAddresses({ spec = {}, metadata }: IService): readonly string[] {
  if (spec.type !== "LoadBalancer") return [];
  const addresses = [spec.loadBalancerIP ?? ""];
  for (const [key, text] of Object.entries(metadata?.annotations ?? {}))
    if (addressAnnotation.test(key)) addresses.push(...text.split(","));
  return addresses.map((address) => address.trim()).filter(Boolean);
}

/** Skein listens on all addresses instead, so it must keep the other clients out. */
export function areAllPrivate(addresses: readonly string[]): boolean {
  const isPrivate = (text: string) => isAddressRange(text) && coversRange([privateKeyword], text);
  return addresses.length > 0 && addresses.every(isPrivate);
}
