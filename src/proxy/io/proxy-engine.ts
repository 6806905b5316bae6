// The proxy's data plane: applies the configuration and route tables to listeners and backends.

// The global `performance` is a getter, which each request would call several times.

import { performance } from "node:perf_hooks";
import {
  type Logger,
  type NodeId,
  type Random,
  silentLogger,
  type TaskId,
} from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import type {
  CountedTraffic,
  PortProblem,
  ProxyConfiguration,
  ProxyStats,
} from "../control-protocol.ts";
import { hostName } from "../http/server-name.ts";
import { emptyRouteTable, type RouteTable, withoutNodes } from "../route-table.ts";
import type { ServingKeys } from "../serving-keys.ts";
import type { Counters, ProxyContext } from "./context.ts";
import { FailureLog } from "./failure-log.ts";
import { retiredMaxMs, sharedStreamsMax, sweepIntervalMs } from "./limits.ts";
import { bindingOf } from "./listeners/bindings.ts";
import { ConnectionLimit } from "./listeners/connection-limit.ts";
import { Edge } from "./listeners/edge.ts";
import { Entrances } from "./listeners/entrances.ts";
import { HttpsPort } from "./listeners/https-port.ts";
import type { InheritedPort } from "./listeners/inherited-ports.ts";
import { KeyRing } from "./listeners/key-ring.ts";
import { ListenerSet, type WantedListener } from "./listeners/listener-set.ts";
import { tlsIdentity } from "./mesh/data-path.ts";
import { RemovalTeller } from "./mesh/removal-teller.ts";
import { ServiceCalls } from "./mesh/service-calls.ts";
import { Quota } from "./quota.ts";
import { Gate } from "./rules/gate.ts";
import { turn } from "./sockets/turn.ts";
import { Demands } from "./upstream/demands.ts";
import { Dialer } from "./upstream/dialer.ts";
import { LiveBackends } from "./upstream/live-backends.ts";
import { LocalUsage } from "./upstream/local-usage.ts";
import type { Team } from "./workers/team.ts";

/** Whether another proxy will be started (`isReplaced`) or is already serving (`hasHandedOver`). */
export type Closing = { readonly isReplaced: boolean; readonly hasHandedOver?: boolean };

export type ProxyEngineOptions = {
  readonly random: Random;
  /** Whether a daemon is attached and can accept connections. */
  readonly isDaemonAttached: () => boolean;
  readonly logger?: Logger;
  readonly team?: Team;
  readonly connectionsMax?: number;
  /** Listeners that are already open. */
  readonly inherited?: Map<string, InheritedPort>;
};

/**
 * Handles all traffic of one proxy thread. Ports and routes are updated in place, so open
 * connections survive every change.
 */
export class ProxyEngine implements AsyncDisposable {
  readonly calls: ServiceCalls;
  readonly demands = new Demands(() => performance.now());
  readonly #options: ProxyEngineOptions;
  readonly #counters: Counters = { requests: 0, retries: 0, refusals: 0 };
  readonly #usage = new LocalUsage();
  readonly #dialer = new Dialer();
  readonly #limit: ConnectionLimit;
  readonly #listeners: ListenerSet;
  readonly #teller = new RemovalTeller({
    tell: (node, removedNodes) => this.#dialer.tellRemovals(node, removedNodes),
    nowMs: () => performance.now(),
  });
  readonly #timer: NodeJS.Timeout;
  readonly #context: ProxyContext;
  readonly #entrances: Entrances;
  readonly #https: HttpsPort;
  #configuration: ProxyConfiguration | undefined;
  #edge: Edge | undefined;
  #table: RouteTable = emptyRouteTable;
  /** The removed nodes that the daemon has reported. */
  #removedNodes: ReadonlySet<NodeId> = new Set();
  readonly #backends: LiveBackends;
  #local = new Map<string, RouteTable["local"][number]>();

  constructor(options: ProxyEngineOptions) {
    this.#options = options;
    this.#limit = new ConnectionLimit(options.team?.census, options.connectionsMax);
    this.#listeners = new ListenerSet(this.#limit, options.inherited ?? new Map(), options.team);
    this.#context = {
      nowMs: turn.nowMs,
      dialer: this.#dialer,
      failures: new FailureLog(options.logger ?? silentLogger),
      usage: this.#usage,
      counters: this.#counters,
      gate: new Gate(options.team),
      streams: new Quota(sharedStreamsMax),
      keys: new KeyRing(options.logger ?? silentLogger),
      httpsPortOf: (host) => this.#httpsPortOf(host),
    };
    this.#backends = new LiveBackends(this.#context, this.demands, options.random);
    this.#entrances = new Entrances(this.#context);
    this.#https = new HttpsPort(options.logger ?? silentLogger);
    this.calls = new ServiceCalls({
      logger: silentLogger,
      ...options,
      ...this.#context,
      demands: this.demands,
    });
    this.#timer = setInterval(() => this.sweep(), sweepIntervalMs);
  }

  get tableVersion(): number {
    return this.#table.version;
  }

  /** Undefined until the first table is applied. */
  get table(): RouteTable | undefined {
    return this.#table.version === 0 ? undefined : this.#table;
  }

  get problems(): readonly PortProblem[] {
    return [
      ...this.#listeners.problems,
      ...this.#https.problems,
      ...this.calls.switchboard.problems,
    ];
  }

  async configure(configuration: ProxyConfiguration): Promise<void> {
    // Throws on an unusable key or certificate, before anything has changed.
    this.#dialer.configure(tlsIdentity(configuration.tls), configuration.detourSocketPath);
    this.#configuration = configuration;
    this.#context.gate.configure(configuration);
    this.#backends.machinePatienceMs = configuration.machinePatienceMs;
    if (this.#edge === undefined) {
      this.#edge = new Edge(configuration, {
        targets: {
          findLocal: (task, target) => this.#local.get(`${task}:${target}`),
          findStandIn: (wanted) => this.#backends.findStandIn(this.#table, wanted),
          usage: this.#usage,
        },
        isDaemonAttached: this.#options.isDaemonAttached,
        serveCalls: (socket, nodes) => this.calls.carrier.serve(socket, nodes),
        onRemovals: (removedNodes, tellers) => this.#hearOfRemovals(removedNodes, tellers),
      });
      this.#edge.refuse(this.#table.removedNodes ?? []);
    } else {
      this.#edge.reconfigure(configuration);
    }
    this.#https.goBy(configuration, this.#table);
    await this.#listeners.apply(this.#wantedListeners());
  }

  setKeys(keys: ServingKeys): void {
    this.#context.keys.replace(keys);
  }

  /** Applies a table, unless it is no newer than the current one. */
  async apply(table: RouteTable): Promise<void> {
    if (table.version <= this.#table.version) return;
    this.#removedNodes = new Set(table.removedNodes);
    this.#teller.apply(table);
    await this.#goBy(table);
    this.#listeners.dropInherited();
  }

  /**
   * Handles a peer's removal notice, which counts only while no daemon is attached. Senders are
   * checked against the daemon's last list rather than earlier notices, so a removed node gains
   * nothing by reporting the others first.
   */
  async #hearOfRemovals(
    removedNodes: readonly NodeId[],
    tellers: readonly NodeId[],
  ): Promise<void> {
    if (tellers.some((node) => this.#removedNodes.has(node)))
      throw new Error("The sender of the notice was removed from the cluster.");
    if (!this.#options.isDaemonAttached())
      await this.#goBy(withoutNodes(this.#table, removedNodes));
  }

  async #goBy(table: RouteTable): Promise<void> {
    this.#table = table;
    const releaseHeld = this.demands.goBy(table);
    this.#local = new Map(table.local.map((each) => [`${each.taskId}:${each.target}`, each]));
    this.#backends.goBy(table, this.#entrances);
    this.#edge?.refuse(table.removedNodes ?? []);
    const wiring = Promise.all([this.#options.team?.goBy?.(table), this.listen()]);
    releaseHeld();
    await wiring;
    await this.#listeners.share();
  }

  inUse(task: TaskId): number {
    return this.#usage.count(task);
  }

  stats(): ProxyStats {
    const { tableVersion, problems } = this;
    return { tableVersion, connections: this.#limit.open, ...this.#counters, problems };
  }

  takeTraffic(): CountedTraffic["routes"] {
    return this.#backends.takeTraffic();
  }

  /** Releases all ports. `ended` resolves once in-flight traffic has finished or timed out. */
  async close(how: Closing = { isReplaced: false }): Promise<{ readonly ended: Promise<unknown> }> {
    this.demands.close();
    const patience = how.hasHandedOver ? timeoutSignal(retiredMaxMs) : undefined;
    this.#context.isRetired = patience !== undefined;
    const closed = await Promise.all([
      patience ? this.#listeners.retire(patience) : this.#listeners.close(),
      this.calls.switchboard.close({ ...how, patience }),
    ]);
    return { ended: Promise.all(closed.map(({ ended }) => ended)) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    this.#context.gate[Symbol.dispose]();
    await this.calls[Symbol.asyncDispose]();
    await this.#listeners[Symbol.asyncDispose]();
    this.#backends[Symbol.dispose]();
  }

  #httpsPortOf(host: string): number | undefined {
    const { port } = this.#https;
    if (port === undefined || !this.#listeners.isOpen(port)) return undefined;
    const name = hostName(host);
    return this.#entrances.endsTlsOf(name) && this.#context.keys.certificateFor(name)
      ? port
      : undefined;
  }

  /** Opens and closes ports to match the configuration and the table. */
  async listen(): Promise<void> {
    const configuration = this.#configuration;
    if (configuration === undefined) return;
    do {
      this.#https.goBy(configuration, this.#table);
      await Promise.all([
        this.#listeners.apply(this.#wantedListeners()),
        this.calls.goBy(this.#table, configuration, this.#https.port),
      ]);
    } while (await this.#https.leaveIfTaken(configuration, this.#listeners));
  }

  #wantedListeners(): readonly WantedListener[] {
    const configuration = this.#configuration;
    const edge = this.#edge;
    if (configuration === undefined || edge === undefined) return [];
    const cluster = {
      ...bindingOf(configuration, { port: configuration.edgePort }),
      use: "the cluster",
      serve: edge.serve,
    };
    // Keep ports closed until there is a table: a refused client tries another node, but not after
    // a 404.
    const others =
      this.table === undefined ? [] : this.#entrances.listeners(configuration, this.#https.port);
    const own = this.#options.team?.listenersOf(cluster, others) ?? [cluster, ...others];
    return own.map((each) => ({ ...each, serve: this.calls.before(each.serve) }));
  }

  /** Runs all periodic work together, since each timer wakes an idle host. */
  sweep(nowMs = performance.now()): void {
    this.#listeners.checkDeadlines(nowMs);
    this.#backends.sweep(nowMs);
    this.#usage.forgetUnused();
    this.#teller.retry();
    this.demands.sweep();
    this.#context.failures.sweep(nowMs);
    this.#options.team?.sweep?.(nowMs);
    this.calls.sweep(nowMs);
    if (!this.#listeners.areAllOpen) void this.#listeners.retry();
  }
}
