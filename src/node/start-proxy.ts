import { availableParallelism } from "node:os";
import { gossipTimings } from "../gossip/index.ts";
import { serverNameOfCa } from "../lib/server-names.ts";
import { listenOnNodeSocket } from "../proxy/controller/io/node-socket.ts";
import { startPeerRelay } from "../proxy/controller/io/peer-relay.ts";
import type { ProxyConfiguration } from "../proxy/index.ts";
import { ProxyClient } from "../proxy/io/control/proxy-client.ts";
import { type Credentials, caFingerprint } from "../transport/io/pki/credentials.ts";
import { toTrustAnchor } from "../transport/io/pki/trust-anchor.ts";
import {
  type CertifiedRoot,
  issuerOf,
  listCertifiedRoots,
  listRoots,
} from "../transport/io/pki/trust-roots.ts";
import type { LocalContext, NodeContext } from "./context.ts";
import { type Settings, wildcardHost } from "./settings.ts";

/** Starts the proxy process or attaches to the running one, and relays its traffic where needed. */
export async function startNodeProxy(
  context: LocalContext & Pick<NodeContext, "libp2p">,
): Promise<ProxyClient> {
  const { settings, mainPath, paths, credentials, libp2p, clock, logger, resources } = context;
  const proxy = await ProxyClient.start({
    socketPath: paths.proxySocket,
    command: proxyCommand(mainPath, paths.proxySocket, settings.proxyDirectIo),
    logPath: paths.proxyLog,
    configuration: proxyConfiguration(context, credentials),
    plansHotRestart: true,
    isVerifying: context.verification !== undefined,
    logger: logger.child({ part: "proxy" }),
    clock,
  });
  resources.use(proxy);
  // After a failed start, a new proxy would hold the ports with nothing to serve.
  resources.defer(async () => {
    if (!context.hasStarted.get() && proxy.hasStarted) await proxy.stop();
  });
  resources.use(
    await startPeerRelay({
      network: libp2p,
      socketPath: paths.relaySocket,
      clusterPort: localClusterAddress(settings),
      logger: logger.child({ part: "network" }),
    }),
  );
  resources.use(
    await listenOnNodeSocket(paths.bulkSocket, (node, socket) => libp2p.acceptBulk(node, socket)),
  );
  return proxy;
}

export function proxyCommand(
  mainPath: string,
  socketPath: string,
  directIo: Settings["proxyDirectIo"] = "on",
): readonly string[] {
  return [
    process.execPath,
    "--disable-sigusr1",
    // Few objects survive a request, so scheduling helper threads costs more than the collection.
    "--no-parallel-scavenge",
    // For the same reason, V8 would keep the young generation tiny and pause more often.
    "--min-semi-space-size=4",
    // A burst of connections does survive, and would grow it until a collection takes 80 ms.
    "--max-semi-space-size=8",
    // The proxy uses no AsyncLocalStorage, whose context every read would save and restore.
    "--no-async-context-frame",
    mainPath,
    "proxy",
    "--socket",
    socketPath,
    ...(directIo === "off" ? ["--no-direct-io"] : []),
  ];
}

export function proxyConfiguration(
  context: Pick<NodeContext, "settings" | "sharedSettings" | "paths" | "self" | "libp2p">,
  credentials: Credentials,
): ProxyConfiguration {
  const { settings, paths, self, libp2p } = context;
  const { trustedProxies, proxyProtocolPorts } = context.sharedSettings.get();
  const isEverywhere = settings.listen.host === wildcardHost;
  return {
    nodeId: self,
    listenAddress: isEverywhere ? "0.0.0.0" : settings.listen.host,
    isEverywhere,
    edgePort: settings.listen.port,
    httpPort: settings.httpPort,
    httpsPort: settings.httpsPort,
    ...(settings.isHttpsPortDefault && { httpsLeftPath: paths.httpsYieldedMarker }),
    trustedProxies,
    proxyProtocolPorts,
    workers: chooseWorkers(settings),
    tls: tlsFiles(credentials),
    libp2p: { host: "127.0.0.1", port: libp2p.listenPort },
    apiSocketPath: paths.remoteApiSocket,
    clientsSocketPath: paths.clientsSocket,
    detourSocketPath: paths.relaySocket,
    podApiSocketPath: paths.podApiSocket,
    bulkSocketPath: paths.bulkSocket,
    machinePatienceMs: gossipTimings[settings.timing].pingTimeoutMs,
    names: {
      way: settings.names,
      seatPath: paths.resolver,
      hasChosenNetwork: (settings.dockerNetwork ?? "bridge") !== "bridge",
    },
  };
}

const maxDefaultWorkers = 8;

/**
 * By default, half of the cores are left for replicas. Only Linux balances a port's connections
 * across sockets.
 */
function chooseWorkers({ proxyWorkers }: Settings): ProxyConfiguration["workers"] {
  const count = proxyWorkers ?? Math.min(maxDefaultWorkers, Math.floor(availableParallelism() / 2));
  return count > 1 && process.platform === "linux"
    ? { count, isOnDemand: proxyWorkers === undefined }
    : undefined;
}

/** Returns the proxy's keys and certificate chains, and the CAs that it verifies peers with. */
export function tlsFiles(credentials: Credentials): ProxyConfiguration["tls"] {
  const issuer = issuerOf(credentials);
  const { serverName, key, cert } = toChain(issuer);
  const served = listCertifiedRoots(credentials).map(toChain);
  const anchors = listRoots(credentials).map(({ caPem }) => toTrustAnchor(caPem));
  return {
    key,
    cert,
    ca: anchors.join(""),
    ...(issuer.generation > 0 && { serverName }),
    ...(served.length > 1 && { served }),
  };
}

function toChain({ caPem, certificates }: CertifiedRoot) {
  return {
    serverName: serverNameOfCa(caFingerprint(caPem)),
    key: certificates.tlsKeyPem,
    // Include the CA, for clients that pin its fingerprint.
    cert: `${certificates.tlsCertificatePem}\n${caPem}`,
  };
}

const loopbackByWildcard: ReadonlyMap<string, string> = new Map([
  [wildcardHost, "127.0.0.1"],
  ["0.0.0.0", "127.0.0.1"],
  ["::", "::1"],
]);

/** Returns the local address of this node's cluster port. */
export function localClusterAddress({ listen }: Settings): {
  readonly host: string;
  readonly port: number;
} {
  return { host: loopbackByWildcard.get(listen.host) ?? listen.host, port: listen.port };
}
