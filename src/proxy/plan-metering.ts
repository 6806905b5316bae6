import { type ClusterState, isAsleep, isMetered, type Service } from "../model/state/index.ts";
import type { RoutePlan } from "./route-table.ts";

export function planMetering({ services }: ClusterState): Pick<RoutePlan, "metered"> {
  const metered = [...services]
    .filter(([, service]) => isMetered(service))
    .map(([key, service]) => ({
      service: key,
      ...(isAsleep(service) && sharesRoute(service) && { isAsleep: true }),
      ...(service.spec.autoscale?.min === 0 && { holdMs: service.spec.autoscale.holdMs }),
    }));
  return metered.length === 0 ? {} : { metered };
}

/** Of any other no proxy has to know that it sleeps: all would get a table while requests wait. */
function sharesRoute({ spec }: Service): boolean {
  return spec.ingress.some(({ options }) => options?.weight !== undefined);
}
