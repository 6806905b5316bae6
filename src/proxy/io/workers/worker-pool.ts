import { isDeepStrictEqual } from "node:util";
import { type Logger, messageOf, type ServiceKey, type TaskId } from "../../../lib/index.ts";
import type { AccessPage, AccessRange, AccessSelection } from "../../access-log-protocol.ts";
import {
  type ControlRequest,
  type DemandMetrics,
  type OldProxyRestrictions,
  type OpenConnections,
  type ProxyConfiguration,
  type ProxyStats,
  proxyWorkersMax,
  type TrafficCounts,
} from "../../control-protocol.ts";
import { type ServingKeys, servingKeysSchema } from "../../serving-keys.ts";
import { emptyTable, type IndexedTable } from "../../table/indexed-table.ts";
import { patchValue, type ValuePatch } from "../../table/value-patch.ts";
import { busyShare, sharedPortsMax, workerRetryMs } from "../limits.ts";
import type { DesiredListener, SharedPorts } from "../listeners/listener-set.ts";
import { type ProxyCloseOptions, ProxyEngine, type ProxyEngineOptions } from "../proxy-engine.ts";
import { addDemand } from "../upstream/demand-tracker.ts";
import { SharedBuckets } from "./shared-buckets.ts";
import { WorkerClient } from "./worker-client.ts";
import type { WorkerRole } from "./worker-role.ts";
import type { WorkerCommands } from "./worker-thread.ts";

/**
 * Runs the proxy's workers and presents them to the daemon as one proxy. The first is this thread's
 * engine. The others are threads on the same ports, among which the kernel distributes connections.
 */
export class WorkerPool implements WorkerRole, AsyncDisposable {
  readonly engine: ProxyEngine;
  readonly connectionCounts = {
    counts: new Int32Array(new SharedArrayBuffer(proxyWorkersMax * Int32Array.BYTES_PER_ELEMENT)),
    workerIndex: 0,
  };
  buckets: SharedBuckets | undefined;
  readonly #logger: Logger;
  readonly #workers = new Map<number, WorkerClient>();
  /** The state to send to a new worker. */
  #configuration: ProxyConfiguration | undefined;
  #keys: ServingKeys | undefined;
  #keysVersion = 0;
  #table: IndexedTable | undefined;
  #ports: SharedPorts = new Map();
  #portsApplied: Promise<unknown> | undefined;
  #size: ProxyConfiguration["workers"];
  #loop = performance.eventLoopUtilization();
  #sweptTable: IndexedTable | undefined;
  #nextStartMs = 0;
  #trafficTakenAtMs = performance.now();
  #isClosed = false;

  constructor(options: ProxyEngineOptions & { readonly logger: Logger }) {
    this.#logger = options.logger;
    this.engine = new ProxyEngine({ ...options, workerRole: this });
  }

  async configure(configuration: ProxyConfiguration): Promise<void> {
    // Port sharing is fixed at bind time.
    if (this.#configuration === undefined) this.#size = configuration.workers;
    else if (!isDeepStrictEqual(this.#size, configuration.workers)) {
      this.#logger.warn({}, "--proxy-workers changed, which takes effect when the proxy restarts");
    }
    if (this.#size !== undefined) this.buckets ??= new SharedBuckets();
    await this.engine.configure(configuration);
    this.#configuration = configuration;
    await this.#broadcast("configure", configuration);
  }

  /** Resolves with the version that the next patch must name. */
  async setKeys(keys: ServingKeys): Promise<number> {
    this.engine.setKeys(keys);
    this.#keys = keys;
    this.#keysVersion += 1;
    const version = this.#keysVersion;
    await this.#broadcast("keys", keys);
    return version;
  }

  async patchKeys(base: number, patch: ValuePatch): Promise<number> {
    if (base !== this.#keysVersion)
      throw new Error(
        `The patch is for keys of version ${base}, but the proxy has ${this.#keysVersion}. Send all keys.`,
      );
    return await this.setKeys(servingKeysSchema.parse(patchValue(this.#keys, patch)));
  }

  /** The control requests that bring a successor to the same state. */
  get replayRequests(): readonly ControlRequest[] {
    const [keys, configuration, table] = [this.#keys, this.#configuration, this.engine.table];
    const requests: (ControlRequest | undefined)[] = [
      keys && { kind: "keys", keys },
      // The successor inherits the sockets, so their sharing is already fixed.
      configuration && {
        kind: "configure",
        configuration: { ...configuration, workers: this.#size },
      },
      table && { kind: "table", table },
    ];
    return requests.filter((request) => request !== undefined);
  }

  selectListeners(
    cluster: DesiredListener,
    frontends: readonly DesiredListener[],
  ): readonly DesiredListener[] {
    const count = this.#size === undefined ? 0 : sharedPortsMax;
    const shared = frontends
      .slice(0, count)
      .map((each) => ({ ...each, sharing: "first" as const }));
    return [cluster, ...shared, ...frontends.slice(count)];
  }

  async applyTable({ head, ports, hostRoutes, metered }: IndexedTable): Promise<void> {
    const { names: _names, unattendedNodes: _unattended, ...rest } = head;
    const table = { ...emptyTable, head: rest, ports, hostRoutes, metered };
    this.#table = table;
    await Promise.all(this.#workers.values().map((worker) => worker.setTable(table)));
  }

  async share(open: SharedPorts): Promise<void> {
    // Only the main thread can carry service connections that arrive on these ports.
    const ports = this.engine.mesh.network.sharesProxyPorts ? new Map() : open;
    if (!isDeepStrictEqual(ports, this.#ports)) {
      this.#ports = ports;
      this.#portsApplied = this.#broadcast("ports", ports);
    }
    await this.#portsApplied;
  }

  sweep(nowMs: number): void {
    if (this.#size === undefined || this.#workers.size + 1 === this.#size.count) return;
    const before = this.#loop;
    this.#loop = performance.eventLoopUtilization();
    const { utilization } = performance.eventLoopUtilization(this.#loop, before);
    const { connections } = this.engine.stats();
    // Ignore load from large tables, which more workers would only multiply.
    const isBusy = utilization >= busyShare && connections > 0 && this.#table === this.#sweptTable;
    this.#sweptTable = this.#table;
    if (nowMs < this.#nextStartMs || this.#ports.size === 0) return;
    if (this.#size.isOnDemand && !isBusy) return;
    this.#nextStartMs = nowMs + workerRetryMs;
    this.#start(this.#size.count).catch((error: unknown) =>
      this.#logger.error({ error: messageOf(error) }, "failed to start workers, will retry"),
    );
  }

  async inUse(tasks: readonly TaskId[]): Promise<Record<string, number>> {
    const others = await this.#broadcast("inUse", tasks);
    return Object.fromEntries(
      tasks.map((task, at) => [
        task,
        others.reduce((sum, counts) => sum + (counts[at] ?? 0), this.engine.inUse(task)),
      ]),
    );
  }

  async stats(): Promise<ProxyStats> {
    const sums = this.engine.stats();
    for (const worker of await this.#broadcast("stats")) {
      for (const key of ["connections", "requests", "retries", "refusals"] as const)
        sums[key] += worker[key];
    }
    return sums;
  }

  async demand(): Promise<DemandMetrics> {
    const sums = this.engine.demands.take();
    for (const worker of await this.#broadcast("demand")) addDemand(sums, worker);
    return sums;
  }

  async traffic(): Promise<TrafficCounts> {
    const sinceMs = this.#trafficTakenAtMs;
    this.#trafficTakenAtMs = performance.now();
    const spanMs = this.#trafficTakenAtMs - sinceMs;
    const own = this.engine.takeTraffic();
    return { spanMs, routes: own.concat(...(await this.#broadcast("traffic"))) };
  }

  async selectAccessLogs(selection: AccessSelection): Promise<AccessRange[]> {
    const own = this.engine.accessLog?.select(selection) ?? [];
    return own.concat(...(await this.#broadcast("selectAccessLogs", selection)));
  }

  /** The entries of a buffer that no longer exists count as dropped. */
  async readAccessLog(range: AccessRange): Promise<AccessPage> {
    const page =
      this.engine.accessLog?.read(range) ?? (await this.#broadcast("readAccessLog", range))[0];
    return page ?? { dropped: Math.max(0, range.end - range.start), lines: [] };
  }

  /** Returns the first worker's result. The next poll ends the others' waits. */
  async pollHeldServices(services: readonly ServiceKey[]): Promise<readonly ServiceKey[]> {
    const others = this.#workers
      .values()
      .map((worker) => worker.invoke("pollHeldServices", services));
    return (await Promise.race([this.engine.demands.pollHeldServices(services), ...others])) ?? [];
  }

  async close(options: ProxyCloseOptions): ReturnType<ProxyEngine["close"]> {
    this.#isClosed = true;
    const [, closed] = await Promise.all([
      this.#broadcast("close", options),
      this.engine.close(options),
    ]);
    return closed;
  }

  /** Counts the connections of clients and services. A link between nodes counts as its streams. */
  async describeConnections(): Promise<OpenConnections> {
    const { connections: accepted } = await this.stats();
    const { network, transport } = this.engine.mesh;
    const { links, streams } = transport.countInbound();
    const connections = Math.max(0, accepted - links) + streams + network.localConnections;
    return { connections, services: network.connectedServices };
  }

  async restrict(restrictions: OldProxyRestrictions): Promise<void> {
    this.engine.restrict(restrictions);
    await this.#broadcast("restrict", restrictions);
  }

  async endRetirement(): Promise<void> {
    this.engine.endRetirement();
    await this.#broadcast("endRetirement");
  }

  /** After `close`, waits for the other workers' in-flight traffic. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#workers.values().map((worker) => worker.end()));
    await this.engine[Symbol.asyncDispose]();
  }

  async #start(count: number): Promise<void> {
    const { startWorker } = await import("./worker-thread.ts");
    if (this.#isClosed || !this.buckets || !this.#configuration || !this.#table) return;
    const { counts } = this.connectionCounts;
    for (let workerIndex = 1; workerIndex < count; workerIndex += 1) {
      if (this.#workers.has(workerIndex)) continue;
      const thread = startWorker({
        connectionCounts: { counts, workerIndex },
        buckets: this.buckets.memory,
      });
      const worker = new WorkerClient(thread, this.#logger, () => {
        this.#workers.delete(workerIndex);
        counts[workerIndex] = 0;
      });
      this.#workers.set(workerIndex, worker);
      void worker.invoke("configure", this.#configuration);
      if (this.#keys !== undefined) void worker.invoke("keys", this.#keys);
    }
    // End the current long poll, so that the daemon's next one includes the new workers.
    void this.engine.demands.pollHeldServices([]);
    await this.applyTable(this.#table);
    if (this.#isClosed) return;
    await this.#broadcast("ports", this.#ports);
    this.#logger.info({ workers: this.#workers.size + 1 }, "workers started");
  }

  async #broadcast<Name extends keyof WorkerCommands>(
    name: Name,
    ...args: Parameters<WorkerCommands[Name]>
  ) {
    const results = await Promise.all(
      this.#workers.values().map((worker) => worker.invoke(name, ...args)),
    );
    return results.filter((result): result is NonNullable<typeof result> => result !== undefined);
  }
}
