import {
  type ClusterState,
  isMetered,
  isScaledToZero,
  type Service,
  serviceKeyOf,
} from "../model/state/index.ts";
import { listRulesOf } from "../model/state/routes/backends.ts";
import type { MeteredService } from "./route-table.ts";

/** Returns undefined unless the service autoscales on a load that the proxy must measure. */
export function planMetering(state: ClusterState, service: Service): MeteredService | undefined {
  if (!isMetered(service)) return undefined;
  return {
    service: serviceKeyOf(service.spec),
    ...(isScaledToZero(service) && sharesRoute(state, service) && { isAsleep: true }),
    ...(service.spec.autoscale?.min === 0 && { holdMs: service.spec.autoscale.holdMs }),
  };
}

/**
 * Only weighted routes need `isAsleep`. Setting it for other services would push a new table to
 * every proxy while requests wait for the wake-up.
 */
function sharesRoute(state: ClusterState, service: Service): boolean {
  return listRulesOf(state, service).some(({ options }) => options?.weight !== undefined);
}
