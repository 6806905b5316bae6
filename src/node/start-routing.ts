import { type Abortable, abortOnDispose, Cell } from "../lib/index.ts";
import type { RouteUsers } from "../model/state/routes/users-secrets.ts";
import { sameValue } from "../model/state/same-value.ts";
import { type PortFilter, type RouteLoop, startRouteLoop } from "../proxy/controller/route-loop.ts";
import { StartGate } from "../proxy/controller/start-gate.ts";
import type { NodeContext } from "./context.ts";

/** Keeps the proxy's route table current. The gate holds a container until the proxy expects it. */
export function startRouting(
  context: NodeContext,
  ports: PortFilter,
): {
  readonly routes: RouteLoop;
  readonly gate: StartGate;
  /** Set by the server that receives the webhooks of ingress hosts. */
  readonly webhookPort: Cell<number | undefined>;
  /** Set by the feature that decrypts Secrets. */
  readonly routeUsers: Cell<RouteUsers | undefined>;
  /** Set once the proxy has its certificates. Until then, a node that has booted is not ready. */
  readonly hasCertificates: Cell<boolean>;
} {
  const { proxy, resources } = context;
  const { httpPort, httpsPort } = context.settings;
  const gate = new StartGate({
    ...context,
    status: proxy.discovery,
    signal: abortOnDispose(resources),
  });
  const webhookPort = new Cell<number | undefined>(undefined);
  const routeUsers = new Cell<RouteUsers | undefined>(undefined);
  const hasCertificates = new Cell(false);
  const routes = resources.use(
    startRouteLoop({
      ...context,
      httpPort,
      httpsPort,
      webhookPort,
      routeUsers,
      hasCertificates,
      isShuttingDown: context.shutdown.isActive,
      configureProxy: createTrustSync(context),
      gate,
      ports,
      engineDns: context.runtime.dns,
      isBridgeIsolated: context.runtime.isBridgeIsolated,
    }),
  );
  return { routes, gate, webhookPort, routeUsers, hasCertificates };
}

/** Returns a function that tells the proxy whom to trust, if the settings have changed. */
function createTrustSync({ sharedSettings, proxy }: NodeContext) {
  let isUnconfirmed = false;
  return async (options: Abortable) => {
    const { trustedProxies, proxyProtocolPorts } = sharedSettings.get();
    const { configuration } = proxy;
    const isSame =
      sameValue(trustedProxies, configuration.trustedProxies) &&
      sameValue(proxyProtocolPorts, configuration.proxyProtocolPorts);
    if (isSame && !isUnconfirmed) return;
    isUnconfirmed = true;
    await proxy.configure({ ...configuration, trustedProxies, proxyProtocolPorts }, options);
    isUnconfirmed = false;
  };
}
