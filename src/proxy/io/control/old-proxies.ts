// The current proxy's side of earlier hot restarts: supervises the old proxies of this node.
//
// The proxy does this and not the daemon, because it also learns of removed nodes while the daemon
// is down. It finds the old proxies by their sockets, so nothing is lost when either restarts.

import { readdirSync, rmSync, statSync } from "node:fs";
import { basename, dirname } from "node:path";
import {
  type Controller,
  codeOf,
  type Logger,
  startController,
  type TaskId,
} from "../../../lib/index.ts";
import { systemClock, timeoutSignal } from "../../../lib/io/system.ts";
import type { DemandMetrics, OldProxy, OldProxyRestrictions } from "../../control-protocol.ts";
import { addDemand } from "../upstream/demand-tracker.ts";
import { ControlConnection } from "./control-connection.ts";
import { oldProxySocketPath } from "./old-proxy-server.ts";
import { findSocketOwner } from "./socket-owner.ts";

const superviseIntervalMs = 1_000;
/** Short, because the daemon's route tables wait behind a request for counts. */
const responseTimeoutMs = 500;
/** An old proxy that takes longer to stop is killed. */
const stopTimeoutMs = 3_000;

type OldProxiesOptions = {
  /** The control socket of the current proxy. */
  readonly socketPath: string;
  readonly restrictions: () => OldProxyRestrictions | undefined;
  readonly logger: Logger;
};

export class OldProxies implements AsyncDisposable {
  readonly #options: OldProxiesOptions;
  readonly #proxies = new Map<number, OldProxy>();
  readonly #controller: Controller;

  constructor(options: OldProxiesOptions) {
    this.#options = options;
    for (const proxy of findOldProxies(options.socketPath)) this.#proxies.set(proxy.pid, proxy);
    this.#controller = startController({
      reconcile: () => this.#supervise(),
      retryMaxMs: 5 * superviseIntervalMs,
      failureMessage: "failed to supervise the old proxies, will retry",
      clock: systemClock,
      logger: options.logger,
    });
  }

  /** The old proxies as of the last second, oldest first. */
  list(): readonly OldProxy[] {
    return [...this.#proxies.values()].sort((a, b) => a.replacedAtMs - b.replacedAtMs);
  }

  /** Adds their requests in flight to `counts`, so that a task's drain waits for them too. */
  async addInUse(counts: Record<string, number>, taskIds: readonly TaskId[]): Promise<void> {
    await this.#askAll(async (connection, signal) => {
      const response = await connection.request({ kind: "inUse", taskIds }, { signal });
      for (const task of taskIds) counts[task] = (counts[task] ?? 0) + (response.counts[task] ?? 0);
    });
  }

  /** Adds their load to `sums`, so that a service which they keep busy is not scaled to zero. */
  async addDemand(sums: DemandMetrics): Promise<void> {
    await this.#askAll(async (connection, signal) => {
      addDemand(sums, (await connection.request({ kind: "demand" }, { signal })).services);
    });
  }

  /** Stops all old proxies, which resets their connections. */
  async close(): Promise<void> {
    await Promise.all([...this.#proxies.keys()].map((pid) => this.#stop(pid)));
  }

  /** Ends the supervision. The old proxies keep running. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #supervise(): Promise<void> {
    const restrictions = this.#options.restrictions();
    await this.#askAll(async (connection, signal, pid) => {
      const request = { kind: "supervise", restrictions } as const;
      const { connections, services } = await connection.request(request, { signal });
      const known = this.#proxies.get(pid);
      if (known !== undefined) this.#proxies.set(pid, { ...known, connections, services });
    });
    if (this.#proxies.size > 0) this.#controller.wakeAfter(superviseIntervalMs);
  }

  /** Skips a proxy that does not respond in time. It stays listed, and is asked again later. */
  async #askAll(
    ask: (connection: ControlConnection, signal: AbortSignal, pid: number) => Promise<void>,
  ): Promise<void> {
    const asking = [...this.#proxies.keys()].map(async (pid) => {
      using connection = await this.#connect(pid);
      if (connection !== undefined) await ask(connection, timeoutSignal(responseTimeoutMs), pid);
    });
    await Promise.allSettled(asking);
  }

  /** Returns undefined, and forgets the proxy, if it has exited. */
  async #connect(pid: number): Promise<ControlConnection | undefined> {
    try {
      return await ControlConnection.open(oldProxySocketPath(this.#options.socketPath, pid));
    } catch (error) {
      const code = error instanceof Error ? codeOf(error.cause) : undefined;
      if (code !== "ENOENT" && code !== "ECONNREFUSED") throw error;
      this.#forget(pid);
      return undefined;
    }
  }

  async #stop(pid: number): Promise<void> {
    const { socketPath, logger } = this.#options;
    try {
      using connection = await this.#connect(pid);
      await connection?.request({ kind: "stop" }, { signal: timeoutSignal(stopTimeoutMs) });
    } catch {
      const owner = await findSocketOwner(oldProxySocketPath(socketPath, pid), socketPath);
      if (owner !== undefined) {
        logger.warn({ pid: owner }, "killing an old proxy that does not respond");
        process.kill(owner, "SIGKILL");
      }
    }
    this.#forget(pid);
  }

  /** A proxy that was killed leaves its socket behind. */
  #forget(pid: number): void {
    this.#proxies.delete(pid);
    rmSync(oldProxySocketPath(this.#options.socketPath, pid), { force: true });
  }
}

/** Lists the sockets beside the current proxy's. Each was created when its proxy was replaced. */
function findOldProxies(socketPath: string): readonly OldProxy[] {
  const prefix = `${basename(socketPath)}.`;
  const proxies: OldProxy[] = [];
  for (const name of readdirSync(dirname(socketPath))) {
    const suffix = name.slice(prefix.length);
    if (!name.startsWith(prefix) || !/^\d+$/.test(suffix)) continue;
    const pid = Number(suffix);
    const stats = statSync(oldProxySocketPath(socketPath, pid), { throwIfNoEntry: false });
    if (stats?.isSocket()) proxies.push({ pid, replacedAtMs: Math.floor(stats.mtimeMs) });
  }
  return proxies;
}
