import { hash, timingSafeEqual } from "node:crypto";

/** Compares digests, so the time reveals no common prefix and the lengths may differ. */
export function constantTimeEqual(left: string | Uint8Array, right: string | Uint8Array): boolean {
  return timingSafeEqual(hash("sha256", left, "buffer"), hash("sha256", right, "buffer"));
}
