import type { Container } from "../../agent/runtime/index.ts";
import { type Abortable, messageOf, startController, withTimeout } from "../../lib/index.ts";
import { readSocketAddresses } from "../../lib/io/inherited-sockets.ts";
import { type PortClaim, toWidestClaim } from "../../model/spec/network/port-claims.ts";
import { type ClusterState, templateOf } from "../../model/state/index.ts";
import { isInRange, parseCidr } from "../../model/state/network/address-range.ts";
import type { NodeContext } from "../context.ts";
import { createHostPortPrestart } from "./host-port-prestart.ts";
import { type HostProbes, PortGuard } from "./port-guard.ts";
import { type HostPort, openPortHistory, toHostPort } from "./port-history.ts";
import { ProxyPortFilter } from "./proxy-port-filter.ts";
import { createSshFinder } from "./ssh-ports.ts";

const sshPollMs = 60_000;
/** Route updates wait for the engine's answer. */
const engineTimeoutMs = 2_000;

/** Connects the port guard to this host, and keeps looking for its SSH server. */
export function startPortGuard(context: NodeContext) {
  const { state, proxy, settings, paths, clock, logger, resources } = context;
  const host: HostProbes = {
    findSshListeners: createSshFinder(),
    listListeners: () => listListeners(context),
    listContainerPorts: (options) => listContainerPorts(context, options),
    listProxyPorts: () => filter.listProxyPorts(),
  };
  const history = openPortHistory(paths.portHistory, logger);
  const guard = new PortGuard(state, history, host);
  const filter = new ProxyPortFilter(guard, proxy, settings.httpPort);
  resources.use(
    startController({
      reconcile: (options) => guard.detectSsh(options),
      resyncMs: sshPollMs,
      retryMaxMs: sshPollMs,
      failureMessage: "failed to detect the host's SSH ports; will retry",
      clock,
      logger,
    }),
  );
  return { history, filter, prestart: createHostPortPrestart(guard, host, settings.httpsPort) };
}

/** Omits the listeners of service discovery, which are on the cluster's virtual IPs. */
async function listListeners({ state }: NodeContext): Promise<readonly HostPort[]> {
  const sockets = await readSocketAddresses(process.pid);
  const range = state.get().addresses?.range;
  const isVirtual = (host: string) => range !== undefined && isInRange(parseCidr(range), host);
  return [...sockets.values()].filter(({ host }) => !isVirtual(host)).map(toHostPort);
}

async function listContainerPorts(
  { self, state, observations, runtime, clock, logger }: NodeContext,
  { signal }: Abortable,
): Promise<readonly PortClaim[]> {
  try {
    const containers = await withTimeout(clock, { timeoutMs: engineTimeoutMs, signal }, (limited) =>
      runtime.list({ signal: limited }),
    );
    return containers.flatMap((container) => listHeldPorts(state.get(), container));
  } catch (error) {
    signal.throwIfAborted();
    logger.warn(
      { error: messageOf(error) },
      "cannot list containers, so using their last reported ports; check the container engine",
    );
    const statuses = observations.get().reports.get(self)?.tasks ?? [];
    return statuses.flatMap(({ hostPorts }) => hostPorts.map(toClaim));
  }
}

function listHeldPorts(state: ClusterState, container: Container): readonly PortClaim[] {
  const task = state.tasks.get(container.taskId);
  const declared = (task && templateOf(state, task)?.hostPorts) ?? [];
  switch (container.state.kind) {
    // The engine binds ports before it reports them.
    case "created":
      return declared.map(toWidestClaim);
    // It never reports those of a container on the host's network.
    case "running":
      return [...declared, ...container.hostPorts.map(toClaim)];
    case "exited":
      return [];
  }
}

function toClaim({
  hostPort,
  protocol,
}: Pick<Container["hostPorts"][number], "hostPort" | "protocol">): PortClaim {
  return { published: hostPort, protocol };
}
