// Measures the latency of other clients while 15,000 idle ones disconnect at once.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { forkIdleClients } from "./floods-clients.ts";
import { findPrograms, freePorts, startProcess } from "./processes.ts";
import { makeCertificate } from "./proxy-testbed.ts";
import { type BenchOptions, type Case, toCase } from "./report.ts";

type Ports = { readonly plain: number; readonly tls: number };

export const disconnectLoads: Readonly<Record<string, keyof Ports>> = {
  disconnect: "plain",
  "disconnect-tls": "tls",
};

type DisconnectTestbed = BenchOptions & {
  readonly directory: string;
  /** The ports of Skein's proxy. */
  readonly ports: Ports;
  /** The replica's script. */
  readonly app: string;
  readonly othersP99: (port: number) => Promise<number>;
};

/**
 * The disconnect happens during each round. Closing the client sockets keeps a core busy in the
 * kernel with any server, so the result is compared with haproxy.
 */
export async function measureMassDisconnect(
  load: string,
  testbed: DisconnectTestbed,
): Promise<Case> {
  const kind = disconnectLoads[load] ?? "plain";
  await using started = new AsyncDisposableStack();
  const peerPorts = await startHaproxy(testbed, started);
  const round = async (ports: Ports) => {
    await using idle = await forkIdleClients(kind, ports[kind]);
    const disconnecting = sleep(testbed.seconds * 250).then(() => idle[Symbol.asyncDispose]());
    return (await Promise.all([testbed.othersP99(ports.plain), disconnecting]))[0];
  };
  const [ours, peer]: [number[], number[]] = [[], []];
  while (ours.length < testbed.rounds) {
    peer.push(await round(peerPorts));
    ours.push(await round(testbed.ports));
    testbed.log(`${load}: ${ours.at(-1)?.toFixed(1)} ms, haproxy ${peer.at(-1)?.toFixed(1)} ms`);
  }
  const name = `${load}: p99 of others`;
  return toCase({ name, unit: "ms", better: "less", ours, peer, peerName: "haproxy", bar: 0.95 });
}

async function startHaproxy(
  { directory, app, signal }: DisconnectTestbed,
  started: AsyncDisposableStack,
): Promise<Ports> {
  const [haproxy = ""] = findPrograms([{ program: "haproxy", package: "haproxy" }]).values();
  const [port = 0, tls = 0, appPort = 0] = await freePorts(3);
  const file = join(directory, "haproxy.cfg");
  await writeFile(
    file,
    `global
  nbthread 1
  maxconn 16000
  no strict-limits
listen edge
  mode http
  timeout connect 5s
  timeout client 300s
  timeout server 60s
  http-reuse always
  bind 127.0.0.1:${port}
  bind 127.0.0.1:${tls} ssl crt ${makeCertificate(directory)}
  server app 127.0.0.1:${appPort}
`,
  );
  for (const each of [
    { command: [process.execPath, "-e", app], port: appPort, environment: { PORT: `${appPort}` } },
    { command: [haproxy, "-db", "-f", file], port },
  ]) {
    started.use(
      await startProcess({ ...each, logPath: join(directory, `${each.port}.log`), signal }),
    );
  }
  return { plain: port, tls };
}
