import type { Session } from "../session/session.ts";
import { DeploymentHistory } from "./deployment-history.ts";

/**
 * If this folder's project is not running, suggests the namespaces that the folder was deployed to
 * instead, as with `stack deploy` or `up -n`.
 */
export async function suggestDeployedName(session: Session): Promise<string | undefined> {
  const { client, signal, environment, workingDirectory: folder } = session;
  const { clusterId } = await client.call("status", { signal });
  const deployed = new DeploymentHistory(environment, clusterId, folder).listNamespaces();
  if (deployed.length === 0) return undefined;
  const project = await session.project?.();
  if (project === undefined) return undefined;
  const running = (await client.call("listNamespaces", { signal }))
    .filter(({ services }) => services > 0)
    .map(({ namespace }) => namespace);
  const others = deployed.filter((namespace) => running.includes(namespace));
  if (others.length === 0 || running.includes(project)) return undefined;
  const flags = others.map((namespace) => `-n ${namespace}`).join(" or ");
  return `This folder was deployed under another name. To select it, add ${flags}`;
}
