import type { StatusView } from "../contract/index.ts";
import { type DeployContext, DeployError } from "./deploy-context.ts";

/**
 * Holds a command to the `x-context` of its manifest: the cluster's name, or its id. Only where the
 * cluster has no name, that of the context counts, which each user chooses for himself.
 */
export async function refuseOtherCluster(
  { client, signal, context }: DeployContext,
  wanted: string | undefined,
) {
  if (wanted === undefined) return;
  const status = await client.call("status", { signal });
  const { clusterId, clusterName } = status;
  if (wanted === clusterId || wanted === (clusterName ?? context)) return;
  const naming =
    clusterName === undefined ? ` If this is the one, name it: skein cluster-name ${wanted}` : "";
  throw new DeployError(
    "conflict",
    `The Compose file is for the cluster ${wanted} (x-context), and this is ${clusterText(status)}. Nothing was changed. Choose the right one with --context.${naming}`,
  );
}

/** People know a cluster by its name, or by its machines. */
export function clusterText({ clusterId, clusterName, node, nodes }: StatusView): string {
  const others = nodes.total > 1 ? ` and ${nodes.total - 1} more` : "";
  return `cluster ${clusterName ?? clusterId} (${node.name}${others})`;
}
