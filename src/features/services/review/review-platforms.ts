// Reports, before its rollout, a new image that the nodes of its service cannot run.

import {
  type ContainerImage,
  findUnfitContainer,
  formatPlatforms,
} from "../../../model/spec/images/platform-images.ts";
import { runsPerNode, type ServiceSpec, withoutPin } from "../../../model/spec/index.ts";
import { findUnmetRule } from "../../../model/state/constraints.ts";
import { imagesOf, serviceKeyOf } from "../../../model/state/index.ts";
import { findDataOnUnfitNode } from "../../../model/state/volumes/unfit-data.ts";
import type { Finding } from "./finding.ts";
import type { ProposedChange } from "./proposed-change.ts";

type Change = Pick<ProposedChange, "before" | "after" | "observations" | "specs">;

export function reviewPlatforms(change: Change): readonly Finding[] {
  return change.specs.flatMap((spec) => {
    const deployed = change.before.services.get(serviceKeyOf(spec))?.spec.template;
    // A deployed image must not block other changes, even if its last node has left.
    if (deployed && imagesOf(spec.template).isSubsetOf(imagesOf(deployed))) return [];
    return reviewService(change, spec) ?? [];
  });
}

function reviewService({ after, observations }: Change, spec: ServiceSpec): Finding | undefined {
  const key = serviceKeyOf(spec);
  // Nodes that are down or drained count, since they may return.
  const nodes = [...after.nodes.values()].flatMap((node) => {
    const report = observations.reports.get(node.id);
    if (findUnmetRule(spec, { node, report }) !== undefined) return [];
    const platform = report && `${report.platform.os}/${report.platform.arch}`;
    const unfit = platform ? findUnfitContainer(spec.template, platform) : undefined;
    return [{ id: node.id, name: node.name, platform, unfit }];
  });
  const unfitNodes = nodes.filter(({ unfit }) => unfit !== undefined);
  const [first] = unfitNodes;
  if (first?.unfit === undefined) return undefined;
  const describe = (container: ContainerImage) =>
    `The image ${withoutPin(container.image)} of ${key} is for ${formatPlatforms(container)}`;
  if (unfitNodes.length === nodes.length) {
    const platforms = [...new Set(nodes.map(({ platform }) => platform))].sort().join(" and ");
    const message = `${describe(first.unfit)}, but the nodes that may run it are ${platforms}. Use an image for that platform.`;
    return { kind: "error", code: "conflict", message };
  }
  const data = findDataOnUnfitNode(after, spec, (id) => observations.reports.get(id));
  const holder = unfitNodes.find(({ id }) => id === data?.nodeId);
  if (data !== undefined && holder?.unfit !== undefined) {
    const message = `${describe(holder.unfit)}, but its data ${data.volume} is on ${holder.name}, which is ${holder.platform}. Use an image for that platform, or move the data first.`;
    return { kind: "error", code: "conflict", message };
  }
  if (!runsPerNode(spec.mode)) return undefined;
  const others = unfitNodes.length > 1 ? ` and ${unfitNodes.length - 1} more` : "";
  const message = `${describe(first.unfit)}, so it does not run on ${first.name} (${first.platform})${others}.`;
  return { kind: "warning", message };
}
