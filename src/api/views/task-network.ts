import {
  type ClusterState,
  type Task,
  type TaskNetwork,
  taskAddress,
} from "../../model/state/index.ts";
import type { TaskView } from "../contract/workloads/tasks.ts";

/** Builds the network fields of a task's view. */
export function taskNetworkView(
  state: ClusterState,
  task: Task,
  network: TaskNetwork | undefined,
): Pick<TaskView, "address" | "listens" | "hasNames"> {
  const address = taskAddress(state, task);
  return {
    ...(address && { address }),
    ...(network && { listens: formatListeningPorts(network), hasNames: network.hasNames === true }),
  };
}

/** Formats ports as `80/tcp` or `53/udp`. */
export function formatListeningPorts({ tcp, udp }: Pick<TaskNetwork, "tcp" | "udp">): string[] {
  return [...tcp.map((port) => `${port}/tcp`), ...udp.map((port) => `${port}/udp`)];
}
