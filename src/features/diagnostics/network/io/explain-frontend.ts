// Explains why a Kubernetes Service leads to no pod that accepts a connection.

import type { ReachTarget } from "../../../../api/contract/index.ts";
import { formatListeningPorts } from "../../../../api/views/task-network.ts";
import { findFrontend } from "../../../../model/state/frontends/frontend.ts";
import type { ClusterState } from "../../../../model/state/index.ts";
import { describeObject } from "../../../../model/state/objects/stored-object.ts";
import {
  type DiscoveryService,
  listEligibleTasks,
  type ServiceDirectory,
  targetPortOf,
} from "../../../../proxy/discovery/index.ts";
import { joinTruncated } from "./discovery-status.ts";

/** Returns undefined if a ready pod listens behind the port, or if `entry` is no frontend. */
export function findFrontendObstacle(
  { state, directory }: { readonly state: ClusterState; readonly directory: ServiceDirectory },
  entry: DiscoveryService,
  { protocol, port }: Pick<ReachTarget, "protocol" | "port">,
) {
  const frontend = findFrontend(state, entry.key);
  if (frontend === undefined) return undefined;
  const name = describeObject(frontend);
  const { selector, ports } = frontend.record;
  const labels = Object.entries(selector)
    .map((pair) => pair.join("="))
    .join();
  const ready = listEligibleTasks(entry);
  const remedy = `See: kubectl get pods -n ${frontend.namespace} --show-labels`;
  if (entry.tasks.length === 0)
    return {
      cause: "no_replica",
      message: `${name} selects no pod: its selector is ${labels || "empty"}.`,
      remedy,
    } as const;
  if (ready.length === 0)
    return { cause: "not_healthy", message: `No pod of ${name} is ready.`, remedy } as const;
  const mapped = ports.find(
    (each) => each.protocol === protocol && each.port === (port ?? each.port),
  );
  if (mapped === undefined) {
    const all = joinTruncated(ports.map((each) => `${each.port}/${each.protocol}`));
    return {
      cause: "not_listening",
      message: `${name} has only the ports ${all}.`,
      remedy: "Connect to its `port`, not its `targetPort`.",
    } as const;
  }
  if (ready.some((task) => task[protocol].includes(mapped.port))) return undefined;
  const tasks = ready.filter((task) => targetPortOf(task, protocol, mapped.port));
  const listening = new Set(
    ready.flatMap(({ id }) => directory.tasks.get(id)?.task ?? []).flatMap(formatListeningPorts),
  );
  const fault =
    tasks.length === 0
      ? "no pod declares a port of that name"
      : `its pods listen on ${joinTruncated([...listening]) || "no port"}`;
  return {
    tasks,
    cause: "not_listening",
    message: `${name} forwards ${mapped.port}/${protocol} to the port ${mapped.target}, but ${fault}.`,
    remedy: "Correct its `targetPort`.",
  } as const;
}
