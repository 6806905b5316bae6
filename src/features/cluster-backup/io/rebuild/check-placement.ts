import type { NodeView } from "../../../../api/contract/index.ts";
import type { NodeId } from "../../../../lib/index.ts";
import { runsPerNode, type ServiceSpec } from "../../../../model/spec/index.ts";
import { findUnmetConstraint } from "../../../../model/state/constraints.ts";
import { serviceKeyOf } from "../../../../model/state/index.ts";

/** Names the services whose constraints no node meets, as when the new nodes have other names. */
export function findUnplaceable(
  services: readonly ServiceSpec[],
  views: readonly NodeView[],
): readonly string[] {
  const nodes = views.map(({ platform, runtime, ...view }) => {
    const [os = "", arch = ""] = platform.split("/");
    const { id, name, address, labels, eligibility } = view;
    const node = { id: id as NodeId, name, address, labels, eligibility, admittedAtMs: 0 };
    return { node, report: { platform: { os, arch }, runtime } };
  });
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
