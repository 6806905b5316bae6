import {
  activeRolloutSpec,
  areRevisionsEquivalent,
  type ClusterState,
} from "../model/state/index.ts";
import type { Backend, Balancing } from "./route-table.ts";

/** Adds the service's load balancing settings, affinity and canary share to a backend. */
export function withBalancing(
  backend: Backend,
  state: ClusterState,
  affinity: Balancing["affinity"],
): Backend {
  const canary = planCanary(backend, state);
  const balancing = {
    ...state.services.get(backend.service)?.spec.balance,
    ...(affinity && { affinity }),
    ...(canary && { canary }),
  };
  return Object.keys(balancing).length === 0 ? backend : { ...backend, balancing };
}

/** The share is fixed even without a weight, since least-load favours a canary that fails fast. */
function planCanary(
  { service: key, endpoints }: Backend,
  state: ClusterState,
): Balancing["canary"] {
  const service = state.services.get(key);
  if (service === undefined || service.promotedRevision === service.revision) return undefined;
  const { strategy } = activeRolloutSpec(service);
  if (strategy?.kind !== "canary") return undefined;
  const taskIds = endpoints
    .map(({ taskId }) => taskId)
    .filter((id) =>
      areRevisionsEquivalent(service, state.tasks.get(id)?.revision ?? 0, service.revision),
    );
  if (taskIds.length === 0 || taskIds.length === endpoints.length) return undefined;
  const { weightPercent } = strategy;
  const share =
    weightPercent === undefined ? taskIds.length / endpoints.length : weightPercent / 100;
  return { taskIds, share };
}
