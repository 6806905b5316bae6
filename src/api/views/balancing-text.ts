import type { Backend } from "../../proxy/index.ts";

/** What decides on a request's replica, in the order in which it counts. */
export function balancingText({ balancing = {} }: Backend): string {
  const { affinity, canary, isPerRequest, strategy } = balancing;
  return [
    affinity && `by ${affinity}`,
    canary && `${Number((canary.share * 100).toPrecision(3))}% to the canary`,
    !isPerRequest && "a kept connection stays",
    strategy === "round-robin" ? "in turn" : "the less loaded of two",
  ]
    .filter(Boolean)
    .join(", then ");
}
