import type { Backend } from "../../proxy/index.ts";

/** Describes a backend's load balancing policy, in order of precedence. */
export function formatBalancing({ balancing = {} }: Backend): string {
  const { affinity, canary, isPerRequest, strategy } = balancing;
  return [
    affinity && `by ${affinity}`,
    canary && `${Number((canary.share * 100).toPrecision(3))}% to the canary`,
    !isPerRequest && "per connection",
    strategy === "round-robin" ? "round robin" : "the less loaded of two",
  ]
    .filter(Boolean)
    .join(", then ");
}
