import {
  type ClusterState,
  isMetered,
  isScaledToZero,
  type Service,
} from "../model/state/index.ts";
import type { RoutePlan } from "./route-table.ts";

/** Lists the autoscaled services whose load the proxy must measure. */
export function planMetering({ services }: ClusterState): Pick<RoutePlan, "metered"> {
  const metered = [...services]
    .filter(([, service]) => isMetered(service))
    .map(([key, service]) => ({
      service: key,
      ...(isScaledToZero(service) && sharesRoute(service) && { isAsleep: true }),
      ...(service.spec.autoscale?.min === 0 && { holdMs: service.spec.autoscale.holdMs }),
    }));
  return metered.length === 0 ? {} : { metered };
}

/**
 * Only weighted routes need `isAsleep`. Setting it for other services would push a new table to
 * every proxy while requests wait for the wake-up.
 */
function sharesRoute({ spec }: Service): boolean {
  return spec.ingress.some(({ options }) => options?.weight !== undefined);
}
