// Recognizes a request for a private address, by which an object says who its clients are.

import { isAddressRange, privateKeyword } from "../../../model/spec/network/address-ranges.ts";
import { coversRange } from "../../../model/spec/network/allow-list.ts";

/** Skein listens on all addresses instead, so it must keep the other clients out. */
export function areAllPrivate(addresses: readonly string[]): boolean {
  const isPrivate = (text: string) => isAddressRange(text) && coversRange([privateKeyword], text);
  return addresses.length > 0 && addresses.every(isPrivate);
}
