import type { NodeId } from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import type { ClusterState } from "../../model/state/index.ts";

/** Warns about a partial network partition: nodes that others can reach, but this one cannot. */
export function linkWarnings(
  state: ClusterState,
  unreached: readonly NodeId[],
): readonly NodeWarning[] {
  const nodes = unreached.flatMap((id) => state.nodes.get(id) ?? []);
  if (nodes.length === 0) return [];
  const names = nodes.map(({ name }) => name).join(", ");
  const addresses = nodes.map(({ address }) => address).join(", ");
  return [
    nodeWarning(
      "link_broken",
      (node = "this machine") =>
        `${node} does not reach ${names}, though others do: requests and service connections between them fail`,
      {
        remedy: (node = "this node") =>
          `Fix the firewalls or the network between them, so that ${node} can connect to ${addresses}`,
      },
    ),
  ];
}
