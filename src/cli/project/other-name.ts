import type { Session } from "../session/session.ts";
import { Deployments } from "./deployments.ts";

/**
 * For a project of which nothing runs: the names under which this folder's files do run, as after
 * `stack deploy` or `up -n`. Undefined where there are none.
 */
export async function otherNameText(session: Session): Promise<string | undefined> {
  const { client, signal, environment, workingDirectory: folder } = session;
  const { clusterId } = await client.call("status", { signal });
  const deployed = new Deployments(environment).namespacesFrom({ folder, clusterId });
  if (deployed.length === 0) return undefined;
  const project = await session.project?.();
  if (project === undefined) return undefined;
  const running = (await client.call("listNamespaces", { signal }))
    .filter(({ services }) => services > 0)
    .map(({ namespace }) => namespace);
  const others = deployed.filter((namespace) => running.includes(namespace));
  if (others.length === 0 || running.includes(project)) return undefined;
  const flags = others.map((namespace) => `-n ${namespace}`).join(" or ");
  return `You have deployed from this folder under another name. For that, add ${flags}`;
}
