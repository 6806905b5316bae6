// Apart from the other rules for stores, because `skein up` needs only this one.

import type { ServiceSpec } from "../../spec/index.ts";
import { slotCount } from "./storage-mounts.ts";

/** Replicas spread by themselves, and pods have anti-affinity. `pack` asks for few nodes. */
export function mayBeMember(spec: ServiceSpec): boolean {
  const isSingle = spec.mode.kind === "replicated" && slotCount(spec) === 1;
  return isSingle && spec.template.sandbox === undefined && spec.placement.strategy !== "pack";
}
