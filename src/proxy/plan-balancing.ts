import { type ClusterState, isAlike, rolloutOf } from "../model/state/index.ts";
import type { Backend, Balancing } from "./route-table.ts";

/** The backend with what its service says of balancing, if anything. */
export function withBalancing(
  backend: Backend,
  state: ClusterState,
  affinity: Balancing["affinity"],
): Backend {
  const canary = canaryOf(backend, state);
  const balancing = {
    ...state.services.get(backend.service)?.spec.balance,
    ...(affinity && { affinity }),
    ...(canary && { canary }),
  };
  return Object.keys(balancing).length === 0 ? backend : { ...backend, balancing };
}

/** Its share is fixed, also without a weight: by load, one that fails fast would get the most. */
function canaryOf({ service: key, endpoints }: Backend, state: ClusterState): Balancing["canary"] {
  const service = state.services.get(key);
  if (service === undefined || service.promotedRevision === service.revision) return undefined;
  const { strategy } = rolloutOf(service);
  if (strategy?.kind !== "canary") return undefined;
  const taskIds = endpoints
    .map(({ taskId }) => taskId)
    .filter((id) => isAlike(service, state.tasks.get(id)?.revision ?? 0, service.revision));
  if (taskIds.length === 0 || taskIds.length === endpoints.length) return undefined;
  const { weightPercent } = strategy;
  const share =
    weightPercent === undefined ? taskIds.length / endpoints.length : weightPercent / 100;
  return { taskIds, share };
}
