import type { CommandResult, TestHosts } from "../../test/e2e/test-hosts.ts";
import { UnableToRun } from "./errors.ts";
import { callEngine } from "./orchestrate-engines.ts";
import {
  type BenchService,
  hostNumbers,
  type Orchestrator,
  retryUntilSuccess,
} from "./orchestrate-testbed.ts";

type SwarmNode = {
  readonly Description: { readonly Hostname: string };
  readonly Status: { readonly State: string };
  readonly ManagerStatus?: { readonly Leader?: boolean; readonly Reachability: string };
};
type SwarmService = {
  readonly Version: { readonly Index: number };
  readonly Spec: Readonly<Record<string, unknown>>;
};

/** Starts Docker Swarm with all three hosts as managers. */
export async function startSwarm(hosts: TestHosts, signal: AbortSignal): Promise<Orchestrator> {
  const docker = async (host: number, ...args: readonly string[]) =>
    requireSuccess(await hosts.execAsync(host, ["docker", ...args]), args);
  const advertise = (host: number) => `--advertise-addr=${hosts.address(host)}`;
  await docker(1, "swarm", "init", advertise(1));
  const { stdout } = await docker(1, "swarm", "join-token", "-q", "manager");
  for (const host of hostNumbers.slice(1)) {
    const token = ["--token", stdout.trim(), advertise(host), `${hosts.address(1)}:2377`];
    await docker(host, "swarm", "join", ...token);
  }
  const nodes = (host = 1) =>
    callEngine<readonly SwarmNode[]>(hosts.engineSocket(host), { path: "/nodes" });
  const side: Orchestrator = {
    name: "swarm",
    create: async (spec) => {
      const { replicas, version, monitorSeconds = 0, without, restartDelay } = spec;
      const explicit = [
        "order=start-first",
        "parallelism=1",
        "delay=0s",
        `monitor=${monitorSeconds}s`,
      ];
      const rollout = spec.isUpdatedByDefaults === true ? [] : explicit;
      await docker(
        1,
        ...["service", "create", "-d", "-q", "--no-resolve-image", "--name=web"],
        `--replicas=${replicas}`,
        ...rollout.map((setting) => `--update-${setting}`),
        ...(without === undefined ? [] : [`--constraint=node.hostname!=m${without}`]),
        ...(restartDelay === undefined ? [] : ["--restart-delay=0s"]),
        `skein-test/web:${version}`,
      );
    },
    update: async ({ version }: BenchService) => {
      const image = `--image=skein-test/web:${version}`;
      await docker(1, "service", "update", "-d", "-q", "--no-resolve-image", image, "web");
    },
    remove: async () => {
      await docker(1, "service", "rm", "web");
    },
    scale: async (host, replicas, attempt) => {
      const socket = hosts.engineSocket(host);
      const path = "/services/web";
      const { Version, Spec } = await callEngine<SwarmService>(socket, { path, signal: attempt });
      const body = { ...Spec, Mode: { Replicated: { Replicas: replicas } } };
      const update = `${path}/update?version=${Version.Index}`;
      await callEngine(socket, { method: "POST", path: update, body, signal: attempt });
    },
    leader: async () => {
      const leader = (await nodes()).find(({ ManagerStatus }) => ManagerStatus?.Leader === true);
      return Number(leader?.Description.Hostname.slice(1) ?? 0);
    },
    assertHealthy: async () => {
      const managers = (await nodes()).filter(
        ({ Status, ManagerStatus }) =>
          Status.State === "ready" && ManagerStatus?.Reachability === "reachable",
      );
      if (managers.length !== hostNumbers.length) throw new Error(`${managers.length} managers`);
    },
    // The engine rejoins on its own.
    boot: async () => undefined,
  };
  await retryUntilSuccess("Swarm is not healthy", () => side.assertHealthy(), { signal });
  return side;
}

function requireSuccess(result: CommandResult, args: readonly string[]): CommandResult {
  if (result.status === 0) return result;
  throw new UnableToRun(`docker ${args.slice(0, 2).join(" ")} failed: ${result.stderr.trim()}`);
}
