// Finds the services whose tasks have sandboxes.

import type { ServiceKey } from "../../../lib/index.ts";
import { groupIndex } from "../../../lib/map-index.ts";
import { type ClusterState, compareText, type Service, serviceKeyOf } from "../cluster-state.ts";

const byNamespace = groupIndex(
  ({ spec }: Service) => (spec.template.sandbox ? [spec.namespace] : []),
  (a, b) => compareText(a.spec.name, b.spec.name),
);

export function podServicesIn(
  { services }: ClusterState,
  namespace: string,
): readonly ServiceKey[] {
  return (byNamespace(services).get(namespace) ?? []).map(({ spec }) => serviceKeyOf(spec));
}

/** In no particular order. */
export function podNamespaces({ services }: ClusterState): readonly string[] {
  return [...byNamespace(services).keys()];
}
