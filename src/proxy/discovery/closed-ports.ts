// Decides which ports of a frontend are refused because its pod does not listen. In doubt, a port
// counts as open: a wrong refusal is an outage, and a wrong handshake only ends in a reset.

import { containersOf } from "../../model/spec/index.ts";
import {
  availabilityOf,
  maxListeningPorts,
  statusOf,
  type Task,
  templateOf,
} from "../../model/state/index.ts";
import type { DiscoveryTask } from "./discovery-table.ts";
import type { DiscoveryInputs } from "./plan-discovery.ts";

/** Lists TCP ports only. UDP has no handshake that could mislead a client. */
export function listClosedPorts(
  inputs: DiscoveryInputs,
  task: Task,
  { targets = [], tcp }: DiscoveryTask,
): readonly number[] {
  const unreported = targets
    .filter(({ protocol, port }) => protocol === "tcp" && !tcp.includes(port))
    .map(({ port }) => port);
  return unreported.length > 0 && areAllPortsReported(inputs, task) ? unreported : [];
}

function areAllPortsReported({ state, observations, self }: DiscoveryInputs, task: Task): boolean {
  const network = statusOf(observations, task)?.network;
  // Without a visible process, as under gVisor or Kata, a node reports the declared ports.
  if (network?.pid === undefined) return false;
  if (network.tcp.length >= maxListeningPorts) return false;
  const isReportCurrent =
    task.nodeId === self || availabilityOf(observations.members.get(task.nodeId)) === "alive";
  const template = templateOf(state, task);
  if (!isReportCurrent || template === undefined) return false;
  // A VPN, a mesh sidecar or a virtual machine serves ports by NAT rules, without a socket.
  const mayRedirect = containersOf(template).some(
    ({ template: { engine, capAdd } }) =>
      engine?.privileged || capAdd.some((name) => /^(?:CAP_)?(?:NET_ADMIN|ALL)$/i.test(name)),
  );
  return !mayRedirect;
}
