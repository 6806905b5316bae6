// Runs Skein's side of the `orchestrate` benchmark.

import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { createApiClient } from "../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../src/api/client/io/http-transport.ts";
import type { Machines } from "../../test/e2e/machines.ts";
import { UnableToRun } from "./errors.ts";
import { machineNumbers, type ServiceOrder, type Side, untilWorks } from "./orchestrate-sides.ts";

/** Swarm uses 7946, and that is not configurable. */
const port = 7950;
const scope = { namespace: "bench", name: "web" };

/** Starts a daemon with default settings on each host. */
export async function startOurs(
  machines: Machines,
  { directory, signal }: { readonly directory: string; readonly signal: AbortSignal },
): Promise<Side> {
  const file = join(directory, "compose.yaml");
  const listen = `--listen=0.0.0.0:${port}`;
  const skein = async (...args: readonly string[]): Promise<string> => {
    const { status, stdout, stderr } = await machines.skein(1, ...args);
    if (status !== 0) throw new UnableToRun(`skein ${args[0]} failed: ${stderr.trim()}`);
    return stdout.trim();
  };
  const api = (machine: number) =>
    createApiClient(socketTransport(machines.pathOf(machine, "/run/skein/skein.sock")));
  const nodes = (machine = 1) => api(machine).call("listNodes", { signal });
  const up = async (order: ServiceOrder) => {
    await writeFile(file, compose(order));
    await skein("up", "-d", "-f", file);
  };
  const side: Side = {
    name: "ours",
    create: up,
    update: up,
    remove: async () => {
      await skein("down", "-f", file);
    },
    scale: async (machine, replicas, attempt) => {
      await api(machine).call("scaleService", {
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
      for (const machine of machineNumbers) {
        const list = await nodes(machine);
        const whole = list.filter(
          ({ status, role }) => status === "ready" && (role === "leader" || role === "voter"),
        );
        const hasLeader = whole.some(({ role }) => role === "leader");
        if (whole.length !== machineNumbers.length || !hasLeader) {
          throw new Error(`m${machine} sees ${whole.length} ready voters`);
        }
      }
    },
    boot: async (machine) => {
      machines.startDaemon(machine, listen);
    },
  };
  machines.startDaemon(1, listen);
  const first = async () => {
    const list = await nodes().catch(() => []);
    if (list.length !== 1) throw new Error(`no response. Its log ends:\n${logEnd(machines)}`);
  };
  await untilWorks("The first daemon did not start", first, { limitMs: 60_000, signal });
  const token = await skein("token", "create");
  for (const machine of machineNumbers.slice(1)) {
    const seed = `--join=${machines.address(1)}:${port}`;
    machines.startDaemon(machine, listen, seed, "--token", token);
  }
  await untilWorks("The Skein cluster is not healthy", () => side.assertHealthy(), { signal });
  return side;
}

function logEnd(machines: Machines): string {
  return machines.daemonLog(1).slice(-2_000);
}

/** A command that serves like the image, then fails after `seconds`. */
function dying(seconds: number): readonly string[] {
  const work = `trap "exit 0" TERM; httpd -p 80 -h /www; sleep ${seconds} & wait; exit 1`;
  return ["sh", "-c", `echo dying > /www/index.html; ${work}`];
}

function compose(order: ServiceOrder): string {
  const { replicas, version, monitorSeconds = 0, without, isUpdatedByDefaults = false } = order;
  const { published, livesSeconds } = order;
  const constraints = without === undefined ? [] : [`node.hostname != m${without}`];
  const rollout = `{ parallelism: 1, order: start-first, delay: 0s, monitor: ${monitorSeconds}s }`;
  return `name: bench
services:
  web:
    image: skein-test/web:${version}
    ports: ${JSON.stringify(published === undefined ? [] : [`${published}:80`])}
${livesSeconds === undefined ? "" : `    command: ${JSON.stringify(dying(livesSeconds))}\n`}    deploy:
      replicas: ${replicas}
      placement: { constraints: ${JSON.stringify(constraints)} }
      update_config: ${isUpdatedByDefaults ? "{}" : rollout}
`;
}
