import { groupIndex } from "../../../lib/map-index.ts";
import { type ClusterState, compareText, type Service } from "../cluster-state.ts";
import { isReleased } from "./release.ts";

const servicesByProject = groupIndex(
  ({ spec }: Service) => (isReleased(spec) ? [spec.namespace] : []),
  (a, b) => compareText(a.spec.name, b.spec.name),
);

/** The services of a namespace that releases cover, by name. */
export function listProjectServices(state: ClusterState, namespace: string): readonly Service[] {
  return servicesByProject(state.services).get(namespace) ?? [];
}
