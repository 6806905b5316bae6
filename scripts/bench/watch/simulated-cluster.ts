import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type {
  SimulationCommands,
  SimulationRequest,
  SimulationResponse,
} from "./simulated-cluster-process.ts";
import type { Population, SimulatedClusterSize } from "./simulated-gossip.ts";

export const fullSize: SimulatedClusterSize = { nodes: 100, tasks: 5_000, services: 100 };

type Options = Partial<Population> & {
  /** The daemon's data directory. */
  readonly directory: string;
  readonly address: string;
  readonly hasPeriodicReports?: boolean;
  readonly nodeFlags?: readonly string[];
};

/**
 * A real daemon in a child process that leads a cluster of simulated nodes. Its log, scheduler,
 * history, API and proxy are production code, and reports are decoded as if they came by gossip.
 * Any command works with `socketPath` as `SKEIN_HOST`.
 */
export class SimulatedCluster implements AsyncDisposable {
  readonly socketPath: string;
  readonly client: ApiClient;
  readonly #child: ChildProcess;
  readonly #pending = new Map<number, PromiseWithResolvers<unknown>>();
  #lastId = 0;

  private constructor(options: Options) {
    const { directory, address, nodeFlags = [] } = options;
    const { size = fullSize, peerAddress = address, isServing = false } = options;
    this.socketPath = join(directory, "skein.sock");
    this.client = createApiClient(socketTransport(this.socketPath));
    const args = [directory, address, JSON.stringify({ size, peerAddress, isServing })];
    // Detached, so that Ctrl-C reaches only the parent. The child exits with it.
    this.#child = fork(join(import.meta.dirname, "simulated-cluster-process.ts"), args, {
      detached: true,
      execArgv: [...nodeFlags],
    });
    this.#child.on("message", ({ id, result, error }: SimulationResponse) => {
      if (error === undefined) this.#pending.get(id)?.resolve(result);
      else this.#pending.get(id)?.reject(new Error(error));
      this.#pending.delete(id);
    });
    this.#child.once("exit", () => {
      for (const { reject } of this.#pending.values())
        reject(new Error("The simulated cluster has exited."));
    });
  }

  /** Resolves when all tasks run. */
  static async start(options: Options): Promise<SimulatedCluster> {
    await using starting = new AsyncDisposableStack();
    const cluster = starting.use(new SimulatedCluster(options));
    await cluster.#awaitResponse(0);
    await cluster.request("populate");
    if (options.hasPeriodicReports ?? true) await cluster.request("pace", 0);
    starting.move();
    return cluster;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Runs one of the `commands` of the child process. */
  async request<Name extends keyof SimulationCommands>(
    name: Name,
    ...[value = 0]: Parameters<SimulationCommands[Name]>
  ): Promise<Awaited<ReturnType<SimulationCommands[Name]>>> {
    this.#lastId += 1;
    const response = this.#awaitResponse(this.#lastId);
    this.#child.send({ id: this.#lastId, name, value } satisfies SimulationRequest);
    return (await response) as Awaited<ReturnType<SimulationCommands[Name]>>;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const ended = once(this.#child, "exit");
    this.#child.disconnect();
    await ended;
  }

  #awaitResponse(id: number): Promise<unknown> {
    return this.#pending.getOrInsertComputed(id, () => Promise.withResolvers()).promise;
  }
}
