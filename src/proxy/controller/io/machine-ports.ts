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

const lookAgainMs = 2_000;

type Place = Pick<PortSpec, "address" | "published" | "protocol">;

/** The code with which the kernel refuses a port; undefined when it could be had. */
async function refusalOf({ address = "0.0.0.0", published = 0, protocol }: Place) {
  const socket =
    protocol === "tcp"
      ? createServer((caller) => caller.destroy()).listen(published, address)
      : createSocket(isIPv6(address) ? "udp6" : "udp4").bind(published, address);
  const code = await once(socket, "listening").then(() => undefined, codeOf);
  socket.close();
  return code;
}

export async function isPortTaken(port: Place): Promise<boolean> {
  return (await refusalOf(port)) === "EADDRINUSE";
}

/** The proxy has the HTTP port, and hands the task what no host name claims. */
export function withoutHttpPort(request: ContainerRequest, httpPort: number): ContainerRequest {
  const hostPorts = request.template.hostPorts.filter((port) => !isHttpPort(port, httpPort));
  return { ...request, template: { ...request.template, hostPorts } };
}

type Addresses = Readonly<Record<string, boolean>>;

/**
 * Which of the addresses that services publish on this machine has; undefined while they name none.
 * It is tried: the list of interfaces lacks those without a link, as a bridge without containers.
 */
export function watchPortAddresses(
  state: ReadableCell<ClusterState>,
  options: { readonly clock: Clock; readonly logger: Logger; readonly signal: AbortSignal },
): ReadableCell<Addresses | undefined> {
  const known = new Cell<Addresses | undefined>(undefined);
  async function reconcile(): Promise<void> {
    const { services } = state.get();
    const found: Record<string, boolean> = {};
    const named = addressesOf(services);
    for (const address of named) {
      found[address] = (await refusalOf({ address, protocol: "udp" })) === undefined;
    }
    const next = named.size === 0 ? undefined : found;
    if (!sameValue(next, known.get())) known.set(next);
    if (named.size > 0) controller.wakeAfter(lookAgainMs);
  }
  const controller = startController({
    ...options,
    watch: [selectChanges(state, ({ services }) => [services])],
    reconcile,
    retryMaxMs: lookAgainMs,
    failureMessage: "publish addresses not checked",
  });
  return known;
}

/** But for the loopback of IPv4, which every machine has. */
function addressesOf(services: ClusterState["services"]): ReadonlySet<string> {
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
