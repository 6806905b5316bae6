// Derives a task's reported address and ports from its containers and their listening sockets.

import { firstEphemeralPort } from "../../model/spec/limits.ts";
import { compareText, maxListeningPorts, type TaskNetwork } from "../../model/state/index.ts";
import type { ListeningSocket, SocketOwner } from "../health/sockets.ts";
import type { Container } from "../runtime/index.ts";

const anyAddress = "0.0.0.0";

/** The container that owns its task's network namespace. */
export type NetworkHolder = Container & {
  readonly network: NonNullable<Container["network"]>;
  readonly state: { readonly kind: "running" };
};

/** A listening socket and the port that clients use for it. */
export type TaskPort = ListeningSocket & { readonly target: number };

/**
 * Returns the container that owns a task's network. If several have a network, the first to start
 * wins.
 */
export function findNetworkHolder(containers: readonly Container[]): NetworkHolder | undefined {
  return containers
    .filter(
      (each): each is NetworkHolder => each.network !== undefined && each.state.kind === "running",
    )
    .sort((a, b) => a.state.startedAtMs - b.state.startedAtMs)[0];
}

/** Returns undefined if the task's processes are not visible. */
export function findTaskSocketOwner(
  { pid, network }: NetworkHolder,
  containers: readonly Container[],
): SocketOwner | undefined {
  if (pid === undefined) return undefined;
  if (network.address !== undefined) return { kind: "network", pid };
  return { kind: "processes", pids: containers.flatMap((each) => each.pid ?? []) };
}

/** Selects the listening sockets that clients can use. */
export function selectOpenPorts(
  holder: NetworkHolder,
  listeners: readonly ListeningSocket[],
): readonly TaskPort[] {
  const bound = holder.hostPorts.map(({ target, hostPort }) => ({ target, port: hostPort }));
  const assigned = holder.network.address === undefined ? [...holder.endpoints, ...bound] : [];
  return listeners.flatMap(({ protocol, address, port }) => {
    const endpoint = assigned.find((each) => each.port === port);
    const open = { protocol, address, port, target: endpoint?.target ?? port };
    // Ignore loopback, except for the ports assigned to a host process.
    if (address.startsWith("127.") && endpoint === undefined) return [];
    if (protocol === "udp" && port >= firstEphemeralPort && !isDeclaredPort(holder, open))
      return [];
    return [open];
  });
}

/** Returns the declared ports, as a fallback when sockets cannot be inspected. */
export function listDeclaredPorts({ network, endpoints }: NetworkHolder): readonly TaskPort[] {
  return (["tcp", "udp"] as const).flatMap((protocol) =>
    network.declared[protocol].map((target) => ({
      protocol,
      address: anyAddress,
      port: target,
      target,
      ...endpoints.find((each) => each.target === target),
    })),
  );
}

export function isDeclaredPort(
  { network }: NetworkHolder,
  { protocol, target }: TaskPort,
): boolean {
  return network.declared[protocol].includes(target);
}

/** Builds the network for the task's status. The result does not depend on the order of `ports`. */
export function describeNetwork(holder: NetworkHolder, ports: readonly TaskPort[]): TaskNetwork {
  const { declared: _declared, ...location } = holder.network;
  const [tcp, udp] = [selectSockets(holder, ports, "tcp"), selectSockets(holder, ports, "udp")];
  const sockets = [...tcp, ...udp].map((each) =>
    each.address === anyAddress ? { ...each, address: "127.0.0.1" } : each,
  );
  return {
    ...location,
    ...(holder.pid !== undefined && { pid: holder.pid }),
    tcp: tcp.map(({ target }) => target),
    udp: udp.map(({ target }) => target),
    ...(location.address === undefined && { sockets }),
  };
}

/**
 * Returns one socket per port, sorted. Over the limit, declared ports are kept first, then the
 * lowest.
 */
function selectSockets(
  holder: NetworkHolder,
  ports: readonly TaskPort[],
  protocol: ListeningSocket["protocol"],
): readonly TaskPort[] {
  const declared = new Set(holder.network.declared[protocol]);
  const rank = ({ target }: TaskPort) => (declared.has(target) ? 0 : 1);
  return ports
    .filter((each) => each.protocol === protocol)
    .sort((a, b) => rank(a) - rank(b) || a.target - b.target || compareText(a.address, b.address))
    .filter(({ target }, i, all) => target !== all[i - 1]?.target)
    .slice(0, maxListeningPorts)
    .sort((a, b) => a.target - b.target);
}
