// Keeps the runtime state of backends and endpoints across route table updates.

import { type Random, randomBelow } from "../../../lib/index.ts";
import { RequestHistogram } from "../../../lib/stats/index.ts";
import { Balancer } from "../../balancer/balancer.ts";
import type { TrafficCounts } from "../../control-protocol.ts";
import {
  type Backend,
  type Endpoint,
  findFallbackEndpoints,
  type RouteTable,
} from "../../route-table.ts";
import type { Preamble } from "../../tunnel-preamble.ts";
import type { ProxyContext } from "../context.ts";
import type { Frontends } from "../listeners/frontends.ts";
import type { DemandTracker } from "./demand-tracker.ts";
import {
  type FoundEndpoint,
  findEndpoint,
  type LiveBackend,
  type RetainBackend,
} from "./find-endpoint.ts";
import { NodeLivenessMonitor, probeNode } from "./node-liveness-monitor.ts";
import { endpointKey, UpstreamEndpoint } from "./upstream-endpoint.ts";

/** The range of the initial cursor, which is used modulo the number of endpoints. */
const cursorRange = 1 << 20;

type NamedBackend = LiveBackend & { readonly route: string };

export class LiveBackends implements Disposable {
  /** Takes effect with the next table. Undefined disables liveness monitoring. */
  nodeTimeoutMs: number | undefined;
  readonly #context: ProxyContext;
  readonly #demands: DemandTracker;
  readonly #random: Random;
  #endpoints = new Map<string, UpstreamEndpoint>();
  /** Endpoints that left the table while still in use. */
  readonly #retired = new Set<UpstreamEndpoint>();
  readonly #pooling = new Set<UpstreamEndpoint>();
  #backends = new Map<string, NamedBackend>();
  readonly #monitors = new Map<string, NodeLivenessMonitor>();

  constructor(context: ProxyContext, demands: DemandTracker, random: Random) {
    this.#context = context;
    this.#demands = demands;
    this.#random = random;
  }

  /** Retains the backends that the frontends use, and retires all other endpoints. */
  applyTable(table: RouteTable, frontends: Frontends): void {
    const before = this.#endpoints;
    const backendsBefore = this.#backends;
    this.#endpoints = new Map();
    this.#backends = new Map();
    frontends.applyTable(table, (identity, backend) =>
      this.#retainBackend(identity, backend, { before, backendsBefore }),
    );
    this.#retireMissing(table, before);
    const needed = new Set(this.#endpoints.values().map(({ monitor }) => monitor));
    for (const [key, monitor] of this.#monitors)
      if (!needed.has(monitor)) this.#monitors.delete(key);
  }

  sweep(nowMs: number): void {
    for (const endpoint of this.#pooling) endpoint.closeIdleSince(nowMs);
    for (const endpoint of this.#retired) if (!endpoint.isInUse) this.#retired.delete(endpoint);
  }

  /** Returns and resets the per-route request metrics. */
  takeTraffic(): TrafficCounts["routes"] {
    return [...this.#backends.values()].flatMap(({ service, route, histogram }) => {
      const row = histogram.take();
      return row === undefined ? [] : { service, name: route, row };
    });
  }

  [Symbol.dispose](): void {
    for (const endpoint of this.#endpoints.values()) endpoint.retire();
  }

  /** Carries over the balancer, health, connections and metrics of a backend and its endpoints. */
  #retainBackend(
    { key, route }: Parameters<RetainBackend>[0],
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
    const demand = this.#demands.of(backend.service);
    const endpoints = backend.endpoints.map((endpoint) => {
      const name = endpointKey(endpoint);
      const known = this.#endpoints.get(name) ?? before.get(name);
      const kept =
        known ?? new UpstreamEndpoint(endpoint, this.#context.usage, nowMs, this.#pooling);
      kept.setDemand(demand);
      kept.monitor = this.#getMonitor(endpoint);
      this.#endpoints.set(name, kept);
      return kept;
    });
    const known = backendsBefore.get(key);
    // Use a wide range, since a backend starts with few endpoints and gains more later.
    const start = randomBelow(this.#random, cursorRange);
    const balancer = known?.balancer ?? new Balancer(endpoints, start);
    const sniffBalancer = known?.sniffBalancer ?? new Balancer(endpoints, start);
    balancer.replace(endpoints, backend);
    sniffBalancer.replace(endpoints, backend);
    const live = {
      service: backend.service,
      isH2c: backend.isH2c,
      balancer,
      sniffBalancer,
      demand,
      route,
      // A port may pass from one service to another.
      histogram: known?.service === backend.service ? known.histogram : new RequestHistogram(),
    };
    this.#backends.set(key, live);
    return live;
  }

  #getMonitor({ via }: Endpoint): NodeLivenessMonitor | undefined {
    const timeoutMs = this.nodeTimeoutMs;
    if (via.kind === "local" || via.isDetour || timeoutMs === undefined) return undefined;
    const { host, port } = via;
    const key = `${host} ${port} ${timeoutMs}`;
    const probe = () => probeNode({ host, port, timeoutMs });
    const monitor = this.#monitors.get(key) ?? new NodeLivenessMonitor({ timeoutMs, probe });
    monitor.isSuspended = via.isUpgrading === true;
    this.#monitors.set(key, monitor);
    return monitor;
  }

  /** Dials without a service key, so that a third node does not fall back again. */
  findFallback(table: RouteTable, requested: Preamble): Promise<FoundEndpoint | undefined> {
    const endpoints = findFallbackEndpoints(table, requested)
      .map((endpoint) => this.#endpoints.get(endpointKey(endpoint)))
      .filter((endpoint) => endpoint !== undefined);
    const start = randomBelow(this.#random, cursorRange);
    const balancer = new Balancer(endpoints, start);
    return findEndpoint({ balancer }, this.#context, { tried: new Set() });
  }

  #retireMissing(table: RouteTable, before: ReadonlyMap<string, UpstreamEndpoint>): void {
    for (const [key, endpoint] of before) {
      if (this.#endpoints.has(key)) continue;
      endpoint.retire();
      this.#retired.add(endpoint);
    }
    const silent = new Map(table.silentNodes.map((each) => [each.nodeId, each]));
    for (const endpoint of this.#retired) {
      const { via } = endpoint.endpoint;
      const node = via.kind === "node" ? silent.get(via.nodeId) : undefined;
      if (node !== undefined) endpoint.onNodeSilent(node);
    }
  }
}
