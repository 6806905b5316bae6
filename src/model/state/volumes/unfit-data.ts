import type { NodeId } from "../../../lib/index.ts";
import { findUnfitContainer } from "../../spec/images/platform-images.ts";
import type { ServiceSpec } from "../../spec/index.ts";
import type { ClusterState } from "../cluster-state.ts";
import type { NodeReport } from "../observations.ts";
import { findLocation } from "./storage.ts";
import { serviceStorageMounts } from "./storage-mounts.ts";

/**
 * Finds data of a service on a node whose platform its images lack. The task that needs the data
 * could run nowhere. A volume with copies is left out, because it can follow the task.
 */
export function findDataOnUnfitNode(
  state: ClusterState,
  spec: ServiceSpec,
  reportOf: (node: NodeId) => Pick<NodeReport, "platform"> | undefined,
): { readonly volume: string; readonly nodeId: NodeId } | undefined {
  for (const mount of serviceStorageMounts(state, spec)) {
    const location = findLocation(state, mount);
    if (location === undefined || spec.volumes?.[mount.name]?.replication) continue;
    const platform = reportOf(location.nodeId)?.platform;
    if (platform && findUnfitContainer(spec.template, `${platform.os}/${platform.arch}`))
      return { volume: mount.name, nodeId: location.nodeId };
  }
  return undefined;
}
