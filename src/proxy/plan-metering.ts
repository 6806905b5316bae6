import { type ClusterState, isMetered } from "../cluster/index.ts";
import type { RoutePlan } from "./route-table.ts";

export function planMetering({ services }: ClusterState): Pick<RoutePlan, "metered"> {
  const metered = [...services]
    .filter(([, service]) => isMetered(service))
    .map(([service, { spec }]) => ({
      service,
      ...(spec.autoscale?.min === 0 && { holdMs: spec.autoscale.holdMs }),
    }));
  return metered.length === 0 ? {} : { metered };
}
