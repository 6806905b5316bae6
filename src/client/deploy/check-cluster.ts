import { type DeployContext, DeployError } from "../../api/client/deploy-context.ts";
import type { StatusView } from "../../api/contract/index.ts";

/**
 * Throws unless the manifest's `x-context` matches the connected cluster's name or id. The name of
 * the CLI context is chosen per user, so it counts only if the cluster has no name.
 */
export async function checkTargetCluster(
  { client, signal, context }: DeployContext,
  expected: string | undefined,
) {
  if (expected === undefined) return;
  const status = await client.call("status", { signal });
  const { clusterId, clusterName } = status;
  if (expected === clusterId || expected === (clusterName ?? context)) return;
  const namingHint =
    clusterName === undefined
      ? ` If this is the intended cluster, name it: skein cluster-name ${expected}`
      : "";
  throw new DeployError(
    "conflict",
    `The Compose file targets cluster ${expected} (x-context), but this is ${describeCluster(status)}. Nothing was changed. Select the right cluster with --context.${namingHint}`,
  );
}

/** Identifies a cluster for users: by name or id, and by its nodes. */
export function describeCluster({ clusterId, clusterName, node, nodes }: StatusView): string {
  const others = nodes.total > 1 ? ` and ${nodes.total - 1} more` : "";
  return `cluster ${clusterName ?? clusterId} (${node.name}${others})`;
}
