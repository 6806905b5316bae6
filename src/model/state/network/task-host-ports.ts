// Lists the ports that the tasks of a node publish in mode `host`, with their clients.

import type { NodeId } from "../../../lib/index.ts";
import type { PortSpec } from "../../spec/index.ts";
import { type ClusterState, templateOf } from "../cluster-state.ts";
import { type Observations, statusOf } from "../observations.ts";
import { isFinal, type Task, type TaskStatus } from "../task.ts";
import { tasksOnNode } from "../task-indexes.ts";
import { listHostPortClients, listPrivateClients } from "./port-clients.ts";
import type { ProxyPorts } from "./private-ports.ts";

type TaskHostPort = Pick<PortSpec, "protocol" | "address"> & {
  readonly published: number;
  readonly task: Task;
  /** Undefined for everyone. */
  readonly allow: readonly string[] | undefined;
};

type Inputs = ProxyPorts & {
  readonly state: ClusterState;
  readonly observations: Observations;
  readonly self: NodeId;
};

/** A fixed port is listed before its container starts, and a free one once the engine has chosen it. */
export function listTaskHostPorts(inputs: Inputs): readonly TaskHostPort[] {
  const { state, observations, self } = inputs;
  return tasksOnNode(state, self).flatMap((task) => {
    const status = statusOf(observations, task);
    if (status === undefined ? task.desired !== "running" : isFinal(status)) return [];
    return listPortsOf(inputs, task, status?.hostPorts ?? []);
  });
}

function listPortsOf(
  inputs: Inputs,
  task: Task,
  bound: TaskStatus["hostPorts"],
): readonly TaskHostPort[] {
  const { state } = inputs;
  const service = state.services.get(task.service);
  const ports = templateOf(state, task)?.hostPorts;
  if (service === undefined || ports === undefined) {
    // Nothing says any more whether the ports of a removed service were private.
    if (bound.length === 0) return [];
    const allow = listPrivateClients(state);
    return bound.map(({ hostPort, protocol }) => ({ protocol, published: hostPort, task, allow }));
  }
  const chosen = bound.filter(
    ({ hostPort, protocol }) =>
      !ports.some((port) => port.published === hostPort && port.protocol === protocol),
  );
  return listHostPortClients(inputs, service, ports).flatMap(({ port, allow }) => {
    const { protocol, address } = port;
    const numbers =
      port.published === undefined
        ? chosen
            .filter((each) => each.target === port.target && each.protocol === protocol)
            .map(({ hostPort }) => hostPort)
        : [port.published];
    return numbers.map((published) => ({ protocol, address, published, task, allow }));
  });
}
