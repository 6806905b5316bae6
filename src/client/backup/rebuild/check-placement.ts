import type { NodeView } from "../../../api/contract/index.ts";
import { toKnownNode } from "../../../api/views/known-nodes.ts";
import { runsPerNode, type ServiceSpec } from "../../../model/spec/index.ts";
import { findUnmetConstraint } from "../../../model/state/constraints.ts";
import { serviceKeyOf } from "../../../model/state/index.ts";

/** Names the services whose constraints no node meets, as when the new nodes have other names. */
export function findUnplaceable(
  services: readonly ServiceSpec[],
  views: readonly NodeView[],
): readonly string[] {
  const nodes = views.map(toKnownNode);
  return services.flatMap((spec) => {
    const unmet = nodes.map((node) => findUnmetConstraint(spec, node));
    const [first] = unmet;
    if (
      first === undefined ||
      unmet.includes(undefined) ||
      spec.isStopped ||
      runsPerNode(spec.mode)
    )
      return [];
    return `No node meets the constraints of ${serviceKeyOf(spec)}, such as ${first.key} ${first.operator} ${first.value}. Join or label such a node.`;
  });
}
