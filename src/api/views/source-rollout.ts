import { findLive } from "../../model/state/automation/source-fingerprints.ts";
import { formatResource, type Inventory } from "../../model/state/automation/source-inventory.ts";
import { serviceKeyOf } from "../../model/state/index.ts";
import { type ClusterFacts, serviceView } from "./service-views.ts";

type SourceRollout = {
  readonly state: "complete" | "progressing" | "failed";
  /** The `Progressing` conditions of the other services. Their messages are constants. */
  readonly incomplete: { resource: string; status: string; reason: string; message: string }[];
};

/** Sums up the rollouts of the services that a source has deployed. */
export function sourceRolloutView(
  facts: ClusterFacts,
  namespace: string,
  inventory: Inventory | undefined,
): SourceRollout {
  const incomplete = (inventory?.resources ?? []).flatMap((entry) => {
    const service = findLive(facts.state, namespace, entry)?.service;
    if (service === undefined || entry.isRemoved) return [];
    const { conditions = [] } = serviceView(facts, serviceKeyOf(service.spec), service);
    return conditions
      .filter(({ type, reason }) => type === "Progressing" && reason !== "Complete")
      .map(({ type: _type, ...condition }) => ({ resource: formatResource(entry), ...condition }));
  });
  if (incomplete.some(({ status }) => status === "False")) return { state: "failed", incomplete };
  const isMoving = incomplete.some(({ reason }) => reason !== "Paused");
  return { state: isMoving ? "progressing" : "complete", incomplete };
}
