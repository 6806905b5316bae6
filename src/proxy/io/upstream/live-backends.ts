// Keeps the runtime state of backends and endpoints across route table updates.

import { type Random, randomBelow } from "../../../lib/index.ts";
import { RequestHistogram } from "../../../lib/stats/index.ts";
import { Balancer } from "../../balancer/balancer.ts";
import type { CountedTraffic } from "../../control-protocol.ts";
import type { Preamble } from "../../preamble.ts";
import { type Backend, type Endpoint, type RouteTable, standIns } from "../../route-table.ts";
import type { ProxyContext } from "../context.ts";
import type { Entrances } from "../listeners/entrances.ts";
import type { Demands } from "./demands.ts";
import {
  type FoundEndpoint,
  findEndpoint,
  type KeepBackend,
  type LiveBackend,
} from "./find-endpoint.ts";
import { knockAt, NodeVigil } from "./node-vigil.ts";
import { endpointKey, UpstreamEndpoint } from "./upstream-endpoint.ts";

/** The range of the initial cursor, which is used modulo the number of endpoints. */
const cursorRange = 1 << 20;

type KeptBackend = LiveBackend & { readonly route: string };

export class LiveBackends implements Disposable {
  /** Takes effect with the next table. Undefined disables liveness monitoring. */
  machinePatienceMs: number | undefined;
  readonly #context: ProxyContext;
  readonly #demands: Demands;
  readonly #random: Random;
  #endpoints = new Map<string, UpstreamEndpoint>();
  /** Endpoints that left the table while still in use. */
  readonly #retired = new Set<UpstreamEndpoint>();
  readonly #keepers = new Set<UpstreamEndpoint>();
  #backends = new Map<string, KeptBackend>();
  readonly #vigils = new Map<string, NodeVigil>();

  constructor(context: ProxyContext, demands: Demands, random: Random) {
    this.#context = context;
    this.#demands = demands;
    this.#random = random;
  }

  /** Retains the backends that the frontends use, and retires all other endpoints. */
  goBy(table: RouteTable, entrances: Entrances): void {
    const before = this.#endpoints;
    const backendsBefore = this.#backends;
    this.#endpoints = new Map();
    this.#backends = new Map();
    entrances.goBy(table, (place, backend) =>
      this.#keepBackend(place, backend, { before, backendsBefore }),
    );
    this.#retireMissing(table, before);
    const needed = new Set(this.#endpoints.values().map(({ vigil }) => vigil));
    for (const [key, vigil] of this.#vigils) if (!needed.has(vigil)) this.#vigils.delete(key);
  }

  sweep(nowMs: number): void {
    for (const endpoint of this.#keepers) endpoint.closeIdleSince(nowMs);
    for (const endpoint of this.#retired) if (!endpoint.isInUse) this.#retired.delete(endpoint);
  }

  /** Returns and resets the per-route request metrics. */
  takeTraffic(): CountedTraffic["routes"] {
    return [...this.#backends.values()].flatMap(({ service, route, tally }) => {
      const row = tally.take();
      return row === undefined ? [] : { service, name: route, row };
    });
  }

  [Symbol.dispose](): void {
    for (const endpoint of this.#endpoints.values()) endpoint.retire();
  }

  /** Carries over the balancer, health, connections and metrics of a backend and its endpoints. */
  #keepBackend(
    { key, route }: Parameters<KeepBackend>[0],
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
        known ?? new UpstreamEndpoint(endpoint, this.#context.usage, nowMs, this.#keepers);
      kept.countInto(demand);
      kept.vigil = this.#vigilOf(endpoint);
      this.#endpoints.set(name, kept);
      return kept;
    });
    const known = backendsBefore.get(key);
    // Use a wide range, since a backend starts with few endpoints and gains more later.
    const start = randomBelow(this.#random, cursorRange);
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
      route,
      // A port may pass from one service to another.
      tally: known?.service === backend.service ? known.tally : new RequestHistogram(),
    };
    this.#backends.set(key, live);
    return live;
  }

  #vigilOf({ via }: Endpoint): NodeVigil | undefined {
    const patienceMs = this.machinePatienceMs;
    if (via.kind === "local" || via.isDetour || patienceMs === undefined) return undefined;
    const { host, port } = via;
    const key = `${host} ${port} ${patienceMs}`;
    const knock = () => knockAt({ host, port, timeoutMs: patienceMs });
    const vigil = this.#vigils.get(key) ?? new NodeVigil({ patienceMs, knock });
    vigil.isExcused = via.isUpgrading === true;
    this.#vigils.set(key, vigil);
    return vigil;
  }

  /** Dials without a service key, so that a third node does not fall back again. */
  findStandIn(table: RouteTable, wanted: Preamble): Promise<FoundEndpoint | undefined> {
    const endpoints = standIns(table, wanted)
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
      if (node !== undefined) endpoint.nodeIsSilent(node);
    }
  }
}
