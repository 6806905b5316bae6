// The labels by which pods select nodes.

import { kubeNodeName } from "../../spec/pods/escape-name.ts";
import type { Labels } from "../../spec/pods/label-selector.ts";
import type { ClusterNode } from "../cluster-state.ts";
import type { NodeReport } from "../observations.ts";

/** A node's replicated record and its latest report. */
export type KnownNode = {
  readonly node: ClusterNode;
  readonly report: (Pick<NodeReport, "platform"> & { readonly runtime?: string }) | undefined;
};

/** The key under which selectors match a node's name. */
export const nodeNameKey = "metadata.name";

/** Whether a label is known only once the node has reported. */
export function isPlatformLabel(key: string): boolean {
  return /^(?:beta\.)?kubernetes\.io\/(?:os|arch)$/.test(key);
}

/** A node's own labels, and Kubernetes' well-known ones. */
export function nodeLabels({ node, report }: KnownNode): Labels {
  const { zone, region } = node.labels;
  return {
    "kubernetes.io/hostname": kubeNodeName(node.name),
    ...(zone && { "topology.kubernetes.io/zone": zone }),
    ...(region && { "topology.kubernetes.io/region": region }),
    ...(report && {
      "kubernetes.io/os": report.platform.os,
      "kubernetes.io/arch": report.platform.arch,
      "beta.kubernetes.io/os": report.platform.os,
      "beta.kubernetes.io/arch": report.platform.arch,
    }),
    ...node.labels,
  };
}

const selectable = new WeakMap<KnownNode, Labels>();

/** {@link nodeLabels} with the node's name. Cached, since each placement reads those of all nodes. */
export function selectableLabels(known: KnownNode): Labels {
  return selectable.getOrInsertComputed(known, () => ({
    ...nodeLabels(known),
    [nodeNameKey]: kubeNodeName(known.node.name),
  }));
}
