import type { ErrorFields } from "../../reasons/codes.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import { type ClusterState, serviceKeyOf } from "../cluster-state.ts";
import { checkFrontendPorts, findRecordConflict, findRouteConflict } from "./route-conflict.ts";

/**
 * Finds the first published port or route that one of `specs` would take from another service or an
 * object. `services` are those of `state` with these specs.
 */
export function checkAddresses(
  state: ClusterState,
  services: ClusterState["services"],
  specs: readonly ServiceSpec[],
): (ErrorFields & { readonly message: string }) | undefined {
  const port = checkFrontendPorts(state, specs);
  if (port !== undefined) return { message: port };
  const conflict = findRouteConflict(services, new Set(specs.map(serviceKeyOf)));
  if (conflict !== undefined) return conflict;
  const route = findRecordConflict(state, specs);
  return route === undefined ? undefined : { message: route };
}
