import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import type { ApiClient } from "../../../src/api/client/client.ts";
import { createApiClient } from "../../../src/api/client/io/create-client.ts";
import { socketTransport } from "../../../src/api/client/io/http-transport.ts";
import type { Done, Order, Orders } from "./crowd-daemon.ts";
import type { CrowdSize } from "./players.ts";

export const fullSize: CrowdSize = { machines: 100, tasks: 5_000, services: 100 };

/**
 * A real daemon in a child process that leads a cluster of simulated nodes. Its log, scheduler,
 * history, API and proxy are production code, and reports are decoded as if they came by gossip.
 * Any command works with `socketPath` as `SKEIN_HOST`.
 */
export class Crowd implements AsyncDisposable {
  readonly socketPath: string;
  readonly client: ApiClient;
  readonly #child: ChildProcess;
  readonly #open = new Map<number, PromiseWithResolvers<unknown>>();
  #orders = 0;

  private constructor(directory: string, address: string, size: CrowdSize) {
    this.socketPath = join(directory, "skein.sock");
    this.client = createApiClient(socketTransport(this.socketPath));
    const args = [directory, address, JSON.stringify(size)];
    // Detached, so that Ctrl-C reaches only the parent. The child exits with it.
    this.#child = fork(join(import.meta.dirname, "crowd-daemon.ts"), args, {
      detached: true,
      execArgv: [],
    });
    this.#child.on("message", ({ id, result, error }: Done) => {
      if (error === undefined) this.#open.get(id)?.resolve(result);
      else this.#open.get(id)?.reject(new Error(error));
      this.#open.delete(id);
    });
    this.#child.once("exit", () => {
      for (const { reject } of this.#open.values())
        reject(new Error("The simulated cluster has exited."));
    });
  }

  /** Resolves when all tasks run. `directory` is the data directory; `address` is on loopback. */
  static async start(options: {
    readonly directory: string;
    readonly address: string;
    readonly size?: CrowdSize;
  }): Promise<Crowd> {
    await using starting = new AsyncDisposableStack();
    const crowd = starting.use(
      new Crowd(options.directory, options.address, options.size ?? fullSize),
    );
    await crowd.#answer(0);
    await crowd.ask("populate");
    await crowd.ask("pace", 0);
    starting.move();
    return crowd;
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  /** Runs one of the `commands` of the child process. */
  async ask<Name extends keyof Orders>(
    name: Name,
    ...[value = 0]: Parameters<Orders[Name]>
  ): Promise<Awaited<ReturnType<Orders[Name]>>> {
    this.#orders += 1;
    const answer = this.#answer(this.#orders);
    this.#child.send({ id: this.#orders, name, value } satisfies Order);
    return (await answer) as Awaited<ReturnType<Orders[Name]>>;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#child.exitCode !== null || this.#child.signalCode !== null) return;
    const ended = once(this.#child, "exit");
    this.#child.disconnect();
    await ended;
  }

  #answer(id: number): Promise<unknown> {
    return this.#open.getOrInsertComputed(id, () => Promise.withResolvers()).promise;
  }
}
