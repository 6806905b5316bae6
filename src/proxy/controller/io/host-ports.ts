// Probes which ports and publish addresses are available on this host.

import { createSocket } from "node:dgram";
import { once } from "node:events";
import { createServer, isIPv6 } from "node:net";
import type { ContainerRequest } from "../../../agent/runtime/index.ts";
import {
  Cell,
  type Clock,
  codeOf,
  type Logger,
  type ReadableCell,
  selectChanges,
  startController,
} from "../../../lib/index.ts";
import { isHttpPort, type PortSpec } from "../../../model/spec/index.ts";
import { type ClusterState, sameValue } from "../../../model/state/index.ts";

const pollMs = 2_000;

type BindTarget = Pick<PortSpec, "address" | "published" | "protocol">;

/** Tries to bind a port. Returns the error code, or undefined on success. */
async function probeBind({ address = "0.0.0.0", published = 0, protocol }: BindTarget) {
  const socket =
    protocol === "tcp"
      ? createServer((client) => client.destroy()).listen(published, address)
      : createSocket(isIPv6(address) ? "udp6" : "udp4").bind(published, address);
  const code = await once(socket, "listening").then(() => undefined, codeOf);
  socket.close();
  return code;
}

export async function isPortTaken(port: BindTarget): Promise<boolean> {
  return (await probeBind(port)) === "EADDRINUSE";
}

/**
 * Drops the HTTP port from a container's host ports. The proxy owns it, and forwards requests that
 * match no ingress host to the task.
 */
export function withoutHttpPort(request: ContainerRequest, httpPort: number): ContainerRequest {
  const hostPorts = request.template.hostPorts.filter((port) => !isHttpPort(port, httpPort));
  return { ...request, template: { ...request.template, hostPorts } };
}

type Addresses = Readonly<Record<string, boolean>>;

/**
 * Tracks which publish addresses this host has. Undefined while no service names one. It probes by
 * binding, since the interface list omits those without a link, such as an empty bridge.
 */
export function watchPortAddresses(
  state: ReadableCell<ClusterState>,
  options: { readonly clock: Clock; readonly logger: Logger; readonly signal: AbortSignal },
): ReadableCell<Addresses | undefined> {
  const known = new Cell<Addresses | undefined>(undefined);
  async function reconcile(): Promise<void> {
    const { services } = state.get();
    const found: Record<string, boolean> = {};
    const named = listPublishAddresses(services);
    for (const address of named) {
      found[address] = (await probeBind({ address, protocol: "udp" })) === undefined;
    }
    const next = named.size === 0 ? undefined : found;
    if (!sameValue(next, known.get())) known.set(next);
    if (named.size > 0) controller.wakeAfter(pollMs);
  }
  const controller = startController({
    ...options,
    watch: [selectChanges(state, ({ services }) => [services])],
    reconcile,
    retryMaxMs: pollMs,
    failureMessage: "failed to check publish addresses; will retry",
  });
  return known;
}

/** Lists the publish addresses of all services, except IPv4 loopback, which every host has. */
function listPublishAddresses(services: ClusterState["services"]): ReadonlySet<string> {
  const ports = services
    .values()
    .flatMap(({ spec, templates }) => [
      ...spec.ports,
      ...templates.values().flatMap(({ hostPorts }) => hostPorts),
    ]);
  return new Set(
    ports.flatMap(({ address }) => (address?.startsWith("127.") === false ? [address] : [])),
  );
}
