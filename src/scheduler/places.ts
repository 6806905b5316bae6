import { replicasOf, type Service, unmetConstraint } from "../model/state/index.ts";
import type { Facts } from "./facts.ts";

/** The nodes that a service may run on, whether they are there just now or not. */
export function eligibleNodes(facts: Facts, { spec }: Service): Facts["nodesInOrder"] {
  return facts.nodesInOrder.filter(
    (each) => each.node.eligibility === "active" && unmetConstraint(spec, each) === undefined,
  );
}

/** How many tasks a service should have: what shares of it are reckoned from. */
export function countPlaces(facts: Facts, service: Service): number {
  const { mode } = service.spec;
  return mode.kind === "replicated" ? replicasOf(service) : eligibleNodes(facts, service).length;
}
