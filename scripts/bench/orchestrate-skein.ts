// Runs Skein's side of the `orchestrate` benchmark.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import type { TestHosts } from "../../test/e2e/test-hosts.ts";
import { UnableToRun } from "./errors.ts";
import {
  type BenchService,
  hostNumbers,
  type Orchestrator,
  retryUntilSuccess,
} from "./orchestrate-testbed.ts";

/** Swarm uses 7946, and that is not configurable. */
const port = 7950;
const scope = { namespace: "bench", name: "web" };

/** Starts a daemon with default settings on each host. */
export async function startSkein(
  hosts: TestHosts,
  { directory, signal }: { readonly directory: string; readonly signal: AbortSignal },
): Promise<Orchestrator> {
  const file = join(directory, "compose.yaml");
  const listen = `--listen=0.0.0.0:${port}`;
  const skein = async (...args: readonly string[]): Promise<string> => {
    const { status, stdout, stderr } = await hosts.skein(1, ...args);
    if (status !== 0) throw new UnableToRun(`skein ${args[0]} failed: ${stderr.trim()}`);
    return stdout.trim();
  };
  const api = (host: number) =>
    createApiClient(socketTransport(hosts.pathOf(host, "/run/skein/skein.sock")));
  const nodes = (host = 1) => api(host).call("listNodes", { signal });
  const up = async (spec: BenchService) => {
    await writeFile(file, compose(spec));
    await skein("up", "--no-wait", "-f", file);
  };
  const side: Orchestrator = {
    name: "ours",
    create: up,
    update: up,
    remove: async () => {
      await skein("down", "-f", file);
    },
    scale: async (host, replicas, attempt) => {
      await api(host).call("scaleService", {
        params: scope,
        query: { queue: "false" },
        body: { replicas },
        signal: attempt,
      });
    },
    leader: async () => {
      const leader = (await nodes()).find(({ role }) => role === "leader");
      return Number(leader?.name.slice(1) ?? 0);
    },
    assertHealthy: async () => {
      for (const host of hostNumbers) {
        const list = await nodes(host);
        const readyVoters = list.filter(
          ({ status, role }) => status === "ready" && (role === "leader" || role === "voter"),
        );
        const hasLeader = readyVoters.some(({ role }) => role === "leader");
        if (readyVoters.length !== hostNumbers.length || !hasLeader) {
          throw new Error(`m${host} sees ${readyVoters.length} ready voters`);
        }
      }
    },
    boot: async (host) => {
      hosts.startDaemon(host, listen);
    },
  };
  hosts.startDaemon(1, listen);
  const first = async () => {
    const list = await nodes().catch(() => []);
    if (list.length !== 1) throw new Error(`no response. Its log ends:\n${logEnd(hosts)}`);
  };
  await retryUntilSuccess("The first daemon did not start", first, { limitMs: 60_000, signal });
  const token = await skein("token", "create");
  for (const host of hostNumbers.slice(1)) {
    const seed = `--join=${hosts.address(1)}:${port}`;
    hosts.startDaemon(host, listen, seed, "--token", token);
  }
  await retryUntilSuccess("The Skein cluster is not healthy", () => side.assertHealthy(), {
    signal,
  });
  return side;
}

function logEnd(hosts: TestHosts): string {
  return hosts.daemonLog(1).slice(-2_000);
}

/** A command that serves like the image, then fails after `seconds`. */
function crashingCommand(seconds: number): readonly string[] {
  const work = `trap "exit 0" TERM; httpd -p 80 -h /www; sleep ${seconds} & wait; exit 1`;
  return ["sh", "-c", `echo dying > /www/index.html; ${work}`];
}

function compose(spec: BenchService): string {
  const { replicas, version, monitorSeconds = 0, without, isUpdatedByDefaults = false } = spec;
  const { published, crashAfterSeconds } = spec;
  const constraints = without === undefined ? [] : [`node.hostname != m${without}`];
  const rollout = `{ parallelism: 1, order: start-first, delay: 0s, monitor: ${monitorSeconds}s }`;
  return `name: bench
services:
  web:
    image: skein-test/web:${version}
    ports: ${JSON.stringify(published === undefined ? [] : [`${published}:80`])}
${crashAfterSeconds === undefined ? "" : `    command: ${JSON.stringify(crashingCommand(crashAfterSeconds))}\n`}    deploy:
      replicas: ${replicas}
      placement: { constraints: ${JSON.stringify(constraints)} }
      update_config: ${isUpdatedByDefaults ? "{}" : rollout}
`;
}
