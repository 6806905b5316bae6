import { CliError } from "../cli-error.ts";
import { clusterText } from "../harm.ts";
import type { Session } from "../session.ts";

/**
 * Holds a command to the `x-context` of its manifest: the cluster's name, or its id. Only where the
 * cluster has no name, that of the context counts, which each user chooses for himself.
 */
export async function refuseOtherCluster(session: Session, wanted: string | undefined) {
  if (wanted === undefined) return;
  const status = await session.client.call("status", { signal: session.signal });
  const { clusterId, clusterName } = status;
  if (wanted === clusterId || wanted === (clusterName ?? session.context)) return;
  const naming =
    clusterName === undefined ? ` If this is the one, name it: skein cluster-name ${wanted}` : "";
  throw new CliError(
    "conflict",
    `The Compose file is for the cluster ${wanted} (x-context), and this is ${clusterText(status)}. Nothing was changed. Choose the right one with --context.${naming}`,
  );
}
