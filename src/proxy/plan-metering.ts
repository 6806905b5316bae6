import { type ClusterState, isAsleep, isMetered } from "../cluster/index.ts";
import type { RoutePlan } from "./route-table.ts";

export function planMetering({ services }: ClusterState): Pick<RoutePlan, "metered"> {
  const metered = [...services]
    .filter(([, service]) => isMetered(service))
    .map(([key, service]) => ({
      service: key,
      ...(isAsleep(service) && { isAsleep: true }),
      ...(service.spec.autoscale?.min === 0 && { holdMs: service.spec.autoscale.holdMs }),
    }));
  return metered.length === 0 ? {} : { metered };
}
