import {
  type Logger,
  type NodeId,
  type Random,
  randomBelow,
  silentLogger,
  type TaskId,
} from "../../kernel/index.ts";
import { Balancer } from "../balancer.ts";
import type { PortProblem, ProxyConfiguration, ProxyStats } from "../control-protocol.ts";
import type { Preamble } from "../preamble.ts";
import {
  type Backend,
  emptyRouteTable,
  type RouteTable,
  standIns,
  withoutNodes,
} from "../route-table.ts";
import { hostName } from "../server-name.ts";
import type { ServingKeys } from "../serving-keys.ts";
import { bindingOf } from "./bindings.ts";
import { ConnectionLimit } from "./connection-limit.ts";
import type { Counters, ProxyContext } from "./context.ts";
import { tlsIdentity } from "./data-path.ts";
import { Demands } from "./demands.ts";
import { Dialer } from "./dialer.ts";
import { Edge } from "./edge.ts";
import { Entrances } from "./entrances.ts";
import { FailureLog } from "./failure-log.ts";
import { type FoundEndpoint, findEndpoint, type LiveBackend } from "./find-endpoint.ts";
import { HttpsPort } from "./https-port.ts";
import type { InheritedPort } from "./inherited-ports.ts";
import { KeyRing } from "./key-ring.ts";
import { sharedStreamsMax, sweepIntervalMs } from "./limits.ts";
import { ListenerSet, type WantedListener } from "./listener-set.ts";
import { LocalUsage } from "./local-usage.ts";
import { Quota } from "./quota.ts";
import { RemovalTeller } from "./removal-teller.ts";
import { Gate } from "./rules/gate.ts";
import { ServiceCalls } from "./service-calls.ts";
import { endpointKey, UpstreamEndpoint } from "./upstream-endpoint.ts";
import type { Team } from "./workers/team.ts";

/** Divided by the number of endpoints when it is used. */
const cursorRange = 1 << 20;

export type ProxyEngineOptions = {
  readonly random: Random;
  /** Whether a daemon is there to take connections to it. */
  readonly isDaemonAttached: () => boolean;
  readonly logger?: Logger;
  readonly team?: Team;
  readonly connectionsMax?: number;
  /** Ports that are open already. */
  readonly inherited?: Map<string, InheritedPort>;
};

/**
 * Everything that the proxy process does with traffic. It is given a configuration and route
 * tables, and changes its ports and routes in place: connections that are open stay open.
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
  /** Those of which the daemon has told. */
  #removedNodes: ReadonlySet<NodeId> = new Set();
  #endpoints = new Map<string, UpstreamEndpoint>();
  /** Those that left the table while something was still using them. */
  readonly #retired = new Set<UpstreamEndpoint>();
  #backends = new Map<string, LiveBackend>();
  #local = new Map<string, RouteTable["local"][number]>();

  constructor(options: ProxyEngineOptions) {
    this.#options = options;
    this.#limit = new ConnectionLimit(options.team?.census, options.connectionsMax);
    this.#listeners = new ListenerSet(this.#limit, options.inherited ?? new Map(), options.team);
    this.#context = {
      nowMs: () => performance.now(),
      dialer: this.#dialer,
      failures: new FailureLog(options.logger ?? silentLogger),
      usage: this.#usage,
      counters: this.#counters,
      gate: new Gate(options.team),
      streams: new Quota(sharedStreamsMax),
      keys: new KeyRing(options.logger ?? silentLogger),
      httpsPortOf: (host) => this.#httpsPortOf(host),
    };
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

  /** Undefined before the first one. */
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
    // Throws when the key or a certificate is unusable, before anything has changed.
    this.#dialer.configure(tlsIdentity(configuration.tls), configuration.detourSocketPath);
    this.#configuration = configuration;
    this.#context.gate.configure(configuration);
    if (this.#edge === undefined) {
      this.#edge = new Edge(configuration, {
        targets: {
          findLocal: (task, target) => this.#local.get(`${task}:${target}`),
          findStandIn: (wanted) => this.#findStandIn(wanted),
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

  /** Takes over a table; one that is not newer than the present one is ignored. */
  async apply(table: RouteTable): Promise<void> {
    if (table.version <= this.#table.version) return;
    this.#removedNodes = new Set(table.removedNodes);
    this.#teller.apply(table);
    await this.#goBy(table);
    this.#listeners.dropInherited();
  }

  /**
   * A daemon knows better than any single node, whose word counts only without one. Of those that
   * are removed, the word of all counts whom the daemon did not know as such: who is one of them
   * and accuses the others first gains nothing by it.
   */
  async #hearOfRemovals(
    removedNodes: readonly NodeId[],
    tellers: readonly NodeId[],
  ): Promise<void> {
    if (tellers.some((node) => this.#removedNodes.has(node))) throw new Error("It was removed.");
    if (!this.#options.isDaemonAttached())
      await this.#goBy(withoutNodes(this.#table, removedNodes));
  }

  async #goBy(table: RouteTable): Promise<void> {
    this.#table = table;
    const releaseHeld = this.demands.goBy(table);
    this.#local = new Map(table.local.map((each) => [`${each.taskId}:${each.target}`, each]));
    const before = this.#endpoints;
    const backendsBefore = this.#backends;
    this.#endpoints = new Map();
    this.#backends = new Map();
    this.#entrances.goBy(table, (key, backend) =>
      this.#keepBackend(key, backend, { before, backendsBefore }),
    );
    this.#retireMissing(before);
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

  /** Lets go of all ports; `ended` resolves when what is under way has ended, in some seconds. */
  async close(how = { isReplaced: false }): Promise<{ readonly ended: Promise<unknown> }> {
    this.demands.close();
    const closed = await Promise.all([this.#listeners.close(), this.calls.switchboard.close(how)]);
    return { ended: Promise.all(closed.map(({ ended }) => ended)) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    clearInterval(this.#timer);
    this.#context.gate[Symbol.dispose]();
    await this.calls[Symbol.asyncDispose]();
    await this.#listeners[Symbol.asyncDispose]();
    for (const endpoint of this.#endpoints.values()) endpoint.retire();
  }

  /** What was known of the backend and its endpoints (turn, health, connections) is kept. */
  #keepBackend(
    key: string,
    backend: Backend,
    {
      before,
      backendsBefore,
    }: {
      readonly before: ReadonlyMap<string, UpstreamEndpoint>;
      readonly backendsBefore: ReadonlyMap<string, LiveBackend>;
    },
  ): LiveBackend {
    const nowMs = this.#context.nowMs();
    const demand = this.demands.of(backend.service);
    const endpoints = backend.endpoints.map((endpoint) => {
      const name = endpointKey(endpoint);
      const known = this.#endpoints.get(name) ?? before.get(name);
      const kept = known ?? new UpstreamEndpoint(endpoint, this.#usage, nowMs);
      kept.countInto(demand);
      this.#endpoints.set(name, kept);
      return kept;
    });
    const known = backendsBefore.get(key);
    // Over a wide range: a backend begins with one endpoint or none, and gets others later.
    const start = randomBelow(this.#options.random, cursorRange);
    const balancer = known?.balancer ?? new Balancer(endpoints, start);
    const listenBalancer = known?.listenBalancer ?? new Balancer(endpoints, start);
    balancer.replace(endpoints, backend);
    listenBalancer.replace(endpoints, backend);
    const live = {
      service: backend.service,
      isH2c: backend.isH2c,
      balancer,
      listenBalancer,
      demand,
    };
    this.#backends.set(key, live);
    return live;
  }

  /** It is asked for as itself, so that no third node looks for another one. */
  #findStandIn(wanted: Preamble): Promise<FoundEndpoint | undefined> {
    const endpoints = standIns(this.#table, wanted)
      .map((endpoint) => this.#endpoints.get(endpointKey(endpoint)))
      .filter((endpoint) => endpoint !== undefined);
    const start = randomBelow(this.#options.random, cursorRange);
    const balancer = new Balancer(endpoints, start);
    return findEndpoint({ balancer }, this.#context, { tried: new Set() });
  }

  #retireMissing(before: ReadonlyMap<string, UpstreamEndpoint>): void {
    for (const [key, endpoint] of before) {
      if (this.#endpoints.has(key)) continue;
      endpoint.retire();
      this.#retired.add(endpoint);
    }
    const silent = new Map(this.#table.silentNodes.map((each) => [each.nodeId, each]));
    for (const endpoint of this.#retired) {
      const { via } = endpoint.endpoint;
      const node = via.kind === "node" ? silent.get(via.nodeId) : undefined;
      if (node !== undefined) endpoint.nodeIsSilent(node);
    }
  }

  #httpsPortOf(host: string): number | undefined {
    const { port } = this.#https;
    if (port === undefined || !this.#listeners.isOpen(port)) return undefined;
    const name = hostName(host);
    return this.#entrances.endsTlsOf(name) && this.#context.keys.certificateFor(name)
      ? port
      : undefined;
  }

  /** Opens and closes ports, as they are wanted now. */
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
    // Who is refused tries another machine; who is told that nothing is there does not.
    const others =
      this.table === undefined ? [] : this.#entrances.listeners(configuration, this.#https.port);
    const own = this.#options.team?.listenersOf(cluster, others) ?? [cluster, ...others];
    return own.map((each) => ({ ...each, serve: this.calls.before(each.serve) }));
  }

  /** All that has to be seen to from time to time, at once: each time wakes an idle machine. */
  sweep(nowMs = performance.now()): void {
    this.#listeners.checkDeadlines(nowMs);
    for (const endpoint of this.#endpoints.values()) endpoint.closeIdleSince(nowMs);
    for (const endpoint of this.#retired) if (!endpoint.isInUse) this.#retired.delete(endpoint);
    this.#usage.forgetUnused();
    this.#teller.retry();
    this.demands.sweep();
    this.#context.failures.sweep(nowMs);
    this.#options.team?.sweep?.(nowMs);
    this.calls.sweep(nowMs);
    if (!this.#listeners.areAllOpen) void this.#listeners.retry();
  }
}
