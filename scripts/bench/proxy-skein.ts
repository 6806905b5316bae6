import { readFile } from "node:fs/promises";
import { join } from "node:path";
import { nodeId, serviceKey, silentLogger, taskId } from "../../src/lib/index.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { proxyCommand } from "../../src/node/start-proxy.ts";
import type { Endpoint, RoutePlan } from "../../src/proxy/index.ts";
import { ControlConnection } from "../../src/proxy/io/control/control-connection.ts";
import { startProxyClient } from "../../src/proxy/io/control/proxy-client.ts";
import { indexTable } from "../../src/proxy/table/indexed-table.ts";
import { createClusterCredentials } from "../../src/transport/io/pki/credentials.ts";
import { root } from "../run.ts";
import { UnableToRun } from "./errors.ts";
import { freePorts, onCore } from "./processes.ts";
import {
  type Contender,
  host,
  listServices,
  type Ports,
  type ProxyTestbed,
  proxyCore,
} from "./proxy-testbed.ts";

/** Starts and configures Skein's proxy process as a daemon would, with ingress routes. */
export async function startSkeinProxy(testbed: ProxyTestbed & Ports): Promise<Contender> {
  const { directory, port, securePort, signal } = testbed;
  const [edgePort = 0] = await freePorts(1);
  const socketPath = join(directory, `proxy-${port}.sock`);
  const self = nodeId("n1");
  const nowMs = systemClock.now();
  const { tlsKeyPem, tlsCertificatePem, caPem } = await createClusterCredentials({
    clusterId: "bench",
    self,
    nowMs,
  });
  const client = await startProxyClient({
    socketPath,
    command: onCore(proxyCore, proxyCommand(join(root, "src", "main.mjs"), socketPath)),
    configuration: {
      nodeId: self,
      listenAddress: "127.0.0.1",
      edgePort,
      httpPort: port,
      httpsPort: securePort,
      tls: { key: tlsKeyPem, cert: tlsCertificatePem, ca: caPem },
      // The daemon's endpoints, unused here.
      libp2p: { host: "127.0.0.1", port: edgePort },
      apiSocketPath: join(directory, "api.sock"),
    },
    logger: silentLogger,
    clock: systemClock,
  });
  try {
    const pem = await readFile(testbed.pemPath, "utf8");
    const certificates = [{ names: [host], chainPem: pem, keyPem: pem }];
    await client.setKeys({ certificates, challenges: { http: [], alpn: [] } }, { signal });
    const { problems } = await client.setTable(indexTable(buildRoutes(testbed)), { signal });
    if (problems[0] !== undefined) throw new UnableToRun(problems[0].message);
    const pid = await fetchPid(socketPath, signal);
    return { name: "ours", port, securePort, pid, [Symbol.asyncDispose]: () => client.stop() };
  } catch (error) {
    await client.stop();
    throw error;
  }
}

function buildRoutes(testbed: ProxyTestbed): RoutePlan {
  const hostRoutes = listServices(testbed).map((each, number) => {
    const endpoints = each.ports.map(
      (port, index): Endpoint => ({
        taskId: taskId(`t${number}x${index}`),
        target: 80,
        via: { kind: "local", address: "127.0.0.1", port },
      }),
    );
    return {
      host: each.host,
      path: "/",
      backend: { service: serviceKey("default", `s${number}`), endpoints },
    };
  });
  return { stateIndex: 1, publishedPorts: [], hostRoutes, local: [], silentNodes: [] };
}

async function fetchPid(socketPath: string, signal: AbortSignal): Promise<number> {
  using connection = await ControlConnection.open(socketPath);
  const { pid } = await connection.request({ kind: "hello" }, { signal });
  return pid;
}
