import type { NodeId } from "../../lib/index.ts";
import type { KnownNode } from "../../model/state/scheduling/node-labels.ts";
import type { NodeView } from "../contract/cluster/nodes.ts";

/** Converts a listed node back to what constraints read, so that a client can evaluate them. */
export function toKnownNode(view: NodeView): KnownNode {
  const { id, name, address, labels, eligibility } = view;
  const node = { id: id as NodeId, name, address, labels, eligibility, admittedAtMs: 0 };
  if (view.platform === "") return { node, report: undefined };
  const [os = "", arch = ""] = view.platform.split("/");
  // The view appends the version, as in `docker 28.5.2`.
  const [runtime = ""] = view.runtime.split(" ");
  return { node, report: { platform: { os, arch }, runtime } };
}
