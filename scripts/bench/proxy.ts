import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { findPrograms, freePorts } from "./processes.ts";
import { buildPace, compareLatency, measureIdle } from "./proxy-latency.ts";
import { loads, type PeerName } from "./proxy-loads.ts";
import { startBackends, startCaddy, startHaproxy, startNginx } from "./proxy-peers.ts";
import { compareRates } from "./proxy-rates.ts";
import { startSkeinProxy } from "./proxy-skein.ts";
import { makeCertificate, replicas } from "./proxy-testbed.ts";
import { type Bench, type BenchOptions, type Case, describeLoad } from "./report.ts";

const needed = [
  { program: "haproxy", package: "haproxy" },
  { program: "caddy", package: "caddy" },
  { program: "nginx", package: "nginx-light" },
  { program: "wrk", package: "wrk" },
  { program: "h2load", package: "nghttp2-client" },
  { program: "musl-gcc", package: "musl-tools" },
  { program: "openssl", package: "openssl" },
  { program: "taskset", package: "util-linux" },
] as const;

/**
 * The `proxy` benchmark. Each proxy has one thread on one core, and keep-alive backends. The main
 * metric is requests per CPU second, which holds even if the load or the backends are the limit.
 */
export const proxyBench: Bench = {
  name: "proxy",
  summary: "the proxy process compared with haproxy, caddy and nginx, on loopback",
  loads: [...loads.map(({ name }) => name), "latency", "idle"],
  defaults: { rounds: 5, seconds: 2 },
  run: runProxyBench,
};

async function runProxyBench(options: BenchOptions): Promise<readonly Case[]> {
  const { haproxy = "", nginx = "" } = Object.fromEntries(findPrograms(needed));
  await using started = new AsyncDisposableStack();
  const directory = await mkdtemp(join(tmpdir(), "skein-bench-"));
  started.defer(() => rm(directory, { recursive: true, force: true }));
  const { signal, log } = options;
  const backendPorts = await freePorts(replicas);
  const testbed = {
    directory,
    backendPorts,
    pemPath: makeCertificate(directory),
    haproxy,
    nginx,
    signal,
  };
  started.use(await startBackends({ ...testbed, sizes: loads.map(({ bodyBytes }) => bodyBytes) }));
  const withPorts = async () => {
    const [port = 0, securePort = 0] = await freePorts(2);
    return { ...testbed, port, securePort };
  };
  const peers = {
    haproxy: started.use(await startHaproxy(await withPorts())),
    caddy: started.use(await startCaddy(await withPorts())),
    nginx: started.use(await startNginx(await withPorts())),
  };
  const ours = started.use(await startSkeinProxy(await withPorts()));
  const paced = { ...options, pace: buildPace(directory) };

  const measure = async (name: string) => {
    const load = loads.find((each) => each.name === name);
    if (load !== undefined) {
      const targets = Object.entries(load.targets).map(
        ([peer, target]) => [peers[peer as PeerName], target] as const,
      );
      return await compareRates(load, ours, targets, options);
    }
    if (name === "latency") return await compareLatency(ours, peers.haproxy, paced);
    await using unused = await startSkeinProxy(await withPorts());
    return await measureIdle(unused, paced);
  };
  log(`${describeLoad()}; ${options.rounds} rounds of ${options.seconds} s`);
  const cases: Case[] = [];
  for (const name of options.loads) {
    const measured = await measure(name);
    log(`${name}: ${measured.map(({ ratio, peerName }) => `${ratio} (${peerName})`).join(", ")}`);
    cases.push(...measured);
  }
  return cases;
}
