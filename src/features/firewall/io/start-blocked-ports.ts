// Reports the ports of this node that another firewall blocks, and collects those of other nodes.

import { networkInterfaces } from "node:os";
import { z } from "zod";
import { type Abortable, type NodeId, selectChanges, whenCell } from "../../../lib/index.ts";
import { memberStatus, splitAddress } from "../../../model/state/index.ts";
import { selectExternalPorts } from "../../../model/state/network/published-ports.ts";
import type { NodeContext } from "../../../node/context.ts";
import { wildcardHost } from "../../../node/settings.ts";
import { readKernelRoutes } from "../../../proxy/discovery/io/local-range.ts";
import { fanOut, serveUnary, unaryProtocol } from "../../../transport/index.ts";
import { startBlockedPortMonitor } from "../blocked/blocked-port-monitor.ts";
import { type InboundPort, warnOfBlockedPorts } from "../blocked/blocked-ports.ts";
import { needsOpenPorts, planOpenPorts } from "../open-ports.ts";
import { detectManager, readFilters } from "./other-firewalls.ts";

/** A deployment queries at most this many nodes. The others report by gossip. */
const maxNodesQueried = 32;

const blockedPortsProtocol = unaryProtocol({
  id: "/skein/blocked-ports/1",
  /** The node responds once it has applied the log up to `index`. */
  request: z.object({ namespace: z.string(), index: z.int() }),
  response: z.array(z.string()),
  timeoutMs: 3_000,
  handlerTimeoutMs: 3_000,
});

export type BlockedPorts = ReturnType<typeof startBlockedPorts>;

export function startBlockedPorts(context: NodeContext) {
  const { self, state, observations, clock, logger, resources } = context;
  const monitor = resources.use(
    startBlockedPortMonitor({
      watch: [selectChanges(state, (now) => [...selectExternalPorts(now), now.nodes.get(self)])],
      ports: () => listPublicPorts(context),
      detectManager,
      readFilters,
      clock,
      logger,
    }),
  );
  const query = serveUnary(context, blockedPortsProtocol, async ({ namespace, index }, options) => {
    await whenCell(state, (applied) => applied.index >= index, options);
    return await check(listPublicPorts(context, namespace), options);
  });

  async function check(ports: readonly InboundPort[], options: Abortable): Promise<string[]> {
    const filters = await monitor.refresh(options);
    return filters
      .flatMap((filter) => warnOfBlockedPorts(filter, ports))
      .map(({ message }) => message);
  }

  /** Queries the nodes, because a deployment can finish before their reports have spread. */
  async function checkNamespace(namespace: string, { signal }: Abortable): Promise<string[]> {
    if (!needsOpenPorts(state.get(), namespace)) return [];
    const [{ nodes, index }, observed] = [state.get(), observations.get()];
    const comesFirst = (id: NodeId) =>
      id === self ||
      (observed.reports.get(id)?.warnings ?? []).some(({ reason }) => reason === "port_blocked");
    const targets = [...nodes.values()]
      .filter(({ id }) => memberStatus(observed, id) === "alive")
      .sort((a, b) => Number(comesFirst(b.id)) - Number(comesFirst(a.id)))
      .slice(0, maxNodesQueried);
    const { results } = await fanOut(
      targets,
      ({ id }, options) => query(id, { namespace, index }, options),
      { clock, signal },
    );
    return [...results].flatMap(([{ name }, messages]) =>
      messages.map((message) => `${name}: ${message}`),
    );
  }

  const checkAll = (options: Abortable) => check(listInboundPorts(context), options);
  return { warnings: monitor.warnings, refresh: monitor.refresh, checkNamespace, checkAll };
}

/** Omits the cluster port, which a single or outbound-only node may keep closed on purpose. */
function listPublicPorts(context: NodeContext, namespace?: string): readonly InboundPort[] {
  return listInboundPorts(context, namespace).filter(({ isFromPeer }) => !isFromPeer);
}

/**
 * Lists this node's external IPv4 ports with the interface on which traffic is expected: for peers
 * that of the advertised address, and for clients that of the default route.
 */
function listInboundPorts(context: NodeContext, namespace?: string): readonly InboundPort[] {
  const { self, settings, runtimeKind } = context;
  const [state, observations] = [context.state.get(), context.observations.get()];
  const external = Object.entries(networkInterfaces()).flatMap(([label, addresses = []]) =>
    addresses
      .filter(({ family, internal }) => family === "IPv4" && !internal)
      .map(({ address }) => ({ device: label.replace(/:.*/, ""), address })),
  );
  const locate = (address: string | undefined) => external.find((each) => each.address === address);
  const defaultRoute = readKernelRoutes().find(({ size }) => size === 2 ** 32);
  const uplink = external.find(({ device }) => device === defaultRoute?.device);
  const advertised = locate(splitAddress(state.nodes.get(self)?.address ?? "")?.host);
  const ports = planOpenPorts(
    { ...settings, self, state, observations, clusterPort: settings.listen.port },
    // The engine forwards the ports that it binds, so they bypass the input hook.
    { namespace, omitsHostMode: runtimeKind === "docker" },
  );
  return ports.flatMap(({ purpose, address = settings.listen.host, ...range }) => {
    const isFromPeer = purpose === "cluster";
    const usual = isFromPeer ? (advertised ?? uplink) : (uplink ?? advertised);
    const target = [wildcardHost, "0.0.0.0", "::"].includes(address) ? usual : locate(address);
    return target ? { ...range, ...target, isFromPeer } : [];
  });
}
