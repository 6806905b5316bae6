import { isDeepStrictEqual } from "node:util";
import { type Logger, messageOf, type ServiceKey, type TaskId } from "../../../lib/index.ts";
import {
  type ControlRequest,
  type CountedTraffic,
  type DemandFigures,
  type ProxyConfiguration,
  type ProxyStats,
  proxyWorkersMax,
} from "../../control-protocol.ts";
import type { RouteTable } from "../../route-table.ts";
import type { ServingKeys } from "../../serving-keys.ts";
import { busyShare, sharedPortsMax, workerRetryMs } from "../limits.ts";
import type { SharedPorts, WantedListener } from "../listeners/listener-set.ts";
import { type Closing, ProxyEngine, type ProxyEngineOptions } from "../proxy-engine.ts";
import { SharedBuckets } from "./shared-buckets.ts";
import type { Team } from "./team.ts";
import { WorkerLink } from "./worker-link.ts";
import type { Orders } from "./worker-thread.ts";

/**
 * Runs the proxy's workers and presents them to the daemon as one proxy. The first is this thread's
 * engine. The others are threads on the same ports, among which the kernel distributes connections.
 */
export class Crew implements Team, AsyncDisposable {
  readonly engine: ProxyEngine;
  readonly census = {
    counts: new Int32Array(new SharedArrayBuffer(proxyWorkersMax * Int32Array.BYTES_PER_ELEMENT)),
    place: 0,
  };
  buckets: SharedBuckets | undefined;
  readonly #logger: Logger;
  readonly #others = new Map<number, WorkerLink>();
  /** The state to send to a new worker. */
  #configuration: ProxyConfiguration | undefined;
  #keys: ServingKeys | undefined;
  #table: RouteTable | undefined;
  #ports: SharedPorts = new Map();
  #portsFollowed: Promise<unknown> | undefined;
  #size: ProxyConfiguration["workers"];
  #loop = performance.eventLoopUtilization();
  #sweptTable: RouteTable | undefined;
  #nextStartMs = 0;
  #trafficTakenAtMs = performance.now();
  #isClosed = false;

  constructor(options: ProxyEngineOptions & { readonly logger: Logger }) {
    this.#logger = options.logger;
    this.engine = new ProxyEngine({ ...options, team: this });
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
    await this.#orderAll("configure", configuration);
  }

  async setKeys(keys: ServingKeys): Promise<void> {
    this.engine.setKeys(keys);
    this.#keys = keys;
    await this.#orderAll("keys", keys);
  }

  /** The control requests that bring a successor to the same state. */
  get orders(): readonly ControlRequest[] {
    const [keys, configuration, table] = [this.#keys, this.#configuration, this.engine.table];
    const orders: (ControlRequest | undefined)[] = [
      keys && { kind: "keys", keys },
      // The successor inherits the sockets, so their sharing is already fixed.
      configuration && {
        kind: "configure",
        configuration: { ...configuration, workers: this.#size },
      },
      table && { kind: "table", table },
    ];
    return orders.filter((order) => order !== undefined);
  }

  listenersOf(
    cluster: WantedListener,
    entrances: readonly WantedListener[],
  ): readonly WantedListener[] {
    const count = this.#size === undefined ? 0 : sharedPortsMax;
    const shared = entrances
      .slice(0, count)
      .map((each) => ({ ...each, sharing: "first" as const }));
    return [cluster, ...shared, ...entrances.slice(count)];
  }

  async goBy(table: RouteTable): Promise<void> {
    this.#table = { ...table, local: [], names: undefined, unattendedNodes: undefined };
    await this.#orderAll("table", this.#table);
  }

  async share(open: SharedPorts): Promise<void> {
    // Only the main thread can carry service connections that arrive on these ports.
    const ports = this.engine.calls.switchboard.takesAtOwnPorts ? new Map() : open;
    if (!isDeepStrictEqual(ports, this.#ports)) {
      this.#ports = ports;
      this.#portsFollowed = this.#orderAll("ports", ports);
    }
    await this.#portsFollowed;
  }

  sweep(nowMs: number): void {
    if (this.#size === undefined || this.#others.size + 1 === this.#size.count) return;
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
      this.#logger.error({ error: messageOf(error) }, "failed to start workers"),
    );
  }

  async inUse(tasks: readonly TaskId[]): Promise<Record<string, number>> {
    const others = await this.#orderAll("inUse", tasks);
    return Object.fromEntries(
      tasks.map((task, at) => [
        task,
        others.reduce((sum, counts) => sum + (counts[at] ?? 0), this.engine.inUse(task)),
      ]),
    );
  }

  async stats(): Promise<ProxyStats> {
    const sums = this.engine.stats();
    for (const other of await this.#orderAll("stats")) {
      for (const key of ["connections", "requests", "retries", "refusals"] as const)
        sums[key] += other[key];
    }
    return sums;
  }

  async demand(): Promise<DemandFigures> {
    const sums = this.engine.demands.take();
    for (const other of await this.#orderAll("demand")) {
      for (const [service, sum] of Object.entries(sums)) {
        sum.concurrency += other[service]?.concurrency ?? 0;
        sum.isUsed ||= other[service]?.isUsed === true;
      }
    }
    return sums;
  }

  async traffic(): Promise<CountedTraffic> {
    const sinceMs = this.#trafficTakenAtMs;
    this.#trafficTakenAtMs = performance.now();
    const spanMs = this.#trafficTakenAtMs - sinceMs;
    const own = this.engine.takeTraffic();
    return { spanMs, routes: own.concat(...(await this.#orderAll("traffic"))) };
  }

  /** Returns the first worker's result. The next poll ends the others' waits. */
  async wanted(services: readonly ServiceKey[]): Promise<readonly ServiceKey[]> {
    const others = this.#others.values().map((other) => other.order("pollHeldServices", services));
    return (await Promise.race([this.engine.demands.wanted(services), ...others])) ?? [];
  }

  async close(how: Closing): ReturnType<ProxyEngine["close"]> {
    this.#isClosed = true;
    const [, closed] = await Promise.all([this.#orderAll("close", how), this.engine.close(how)]);
    return closed;
  }

  /** After `close`, waits for the other workers' in-flight traffic. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    await Promise.all(this.#others.values().map((other) => other.end()));
    await this.engine[Symbol.asyncDispose]();
  }

  async #start(count: number): Promise<void> {
    const { startWorker } = await import("./worker-thread.ts");
    if (this.#isClosed || !this.buckets || !this.#configuration || !this.#table) return;
    const { counts } = this.census;
    for (let place = 1; place < count; place += 1) {
      if (this.#others.has(place)) continue;
      const thread = startWorker({ census: { counts, place }, buckets: this.buckets.memory });
      const other = new WorkerLink(thread, this.#logger, () => {
        this.#others.delete(place);
        counts[place] = 0;
      });
      this.#others.set(place, other);
      void other.order("configure", this.#configuration);
      if (this.#keys !== undefined) void other.order("keys", this.#keys);
      void other.order("table", this.#table);
    }
    // End the current long poll, so that the daemon's next one includes the new workers.
    void this.engine.demands.wanted([]);
    await this.#orderAll("ports", this.#ports);
    this.#logger.info({ workers: this.#others.size + 1 }, "workers started");
  }

  async #orderAll<Name extends keyof Orders>(name: Name, ...given: Parameters<Orders[Name]>) {
    const results = await Promise.all(
      this.#others.values().map((other) => other.order(name, ...given)),
    );
    return results.filter((result): result is NonNullable<typeof result> => result !== undefined);
  }
}
