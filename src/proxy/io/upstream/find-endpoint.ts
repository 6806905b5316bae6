import type { Socket } from "node:net";
import type { ServiceKey } from "../../../lib/index.ts";
import { systemClock as clock } from "../../../lib/io/system.ts";
import type { Tally } from "../../../lib/stats/index.ts";
import type { Asker, Balancer } from "../../balancer/balancer.ts";
import type { Backend } from "../../route-table.ts";
import type { ProxyContext } from "../context.ts";
import { originOf } from "../http1/origin.ts";
import { dyingMs, findEndpointTimeoutMs, roundPausesMs, triedEndpointsMin } from "../limits.ts";
import type { ServiceDemand } from "./service-demand.ts";
import type { UpstreamEndpoint } from "./upstream-endpoint.ts";

/** The search is bounded by itself. */
const uninterrupted = new AbortController().signal;

/** A backend of the present table; it lives on, with its turn, from table to table. */
export type LiveBackend = {
  /** The header with which relayed connections begin. */
  readonly proxyProtocol?: "v1" | "v2";
  readonly service: ServiceKey;
  readonly isH2c?: boolean | undefined;
  readonly balancer: Balancer<UpstreamEndpoint>;
  /**
   * The turns of connections on which nobody has spoken yet. If they took those of requests,
   * a client that connects and asks later would take two, and one of two replicas get no request.
   */
  readonly listenBalancer: Balancer<UpstreamEndpoint>;
  /** Of the requests that enter the cluster here. The replica's machine sees only a tunnel. */
  readonly tally: Tally;
  /** Of a service that scales by it. */
  readonly demand?: ServiceDemand | undefined;
};

/** Gives the backend of one key in the next table. `route` is its name in figures. */
export type KeepBackend = (
  place: { readonly key: string; readonly route: string },
  backend: Backend,
) => LiveBackend;

type SearchedBackend = {
  readonly balancer: Balancer<UpstreamEndpoint>;
  /** With it, nodes that no longer have a task may answer with another one of the service. */
  readonly service?: ServiceKey;
  readonly demand?: ServiceDemand | undefined;
};

type Search = {
  readonly first?: UpstreamEndpoint | undefined;
  readonly tried: Set<UpstreamEndpoint>;
  readonly asker?: Asker | undefined;
  /** Who has is held no longer. */
  readonly hasLeft?: () => boolean;
};

export type FoundEndpoint = { readonly endpoint: UpstreamEndpoint; readonly socket: Socket };

/** As {@link search}; for a service that may sleep, it waits until there is an endpoint. */
export const findEndpoint: typeof search = (backend, context, options) => {
  const { balancer, demand } = backend;
  if (demand === undefined) return search(backend, context, options);
  let { first } = options;
  return demand.reach(
    () => balancer.size > 0,
    () => {
      const searching = search(backend, context, { ...options, first });
      first = undefined;
      return searching;
    },
    options.hasLeft,
  );
};

/**
 * A new connection to any endpoint of the backend: those of `tried` excepted, then, after a
 * pause in which the next table may arrive, all of them again. Nothing was sent yet, so
 * this is safe for every request. Never rejects; undefined when no endpoint accepts in time.
 */
async function search(
  { balancer, service }: SearchedBackend,
  { dialer, nowMs, counters }: ProxyContext,
  { first, tried, asker }: Search,
): Promise<FoundEndpoint | undefined> {
  const giveUpAtMs = nowMs() + findEndpointTimeoutMs;
  const isLate = () => nowMs() > giveUpAtMs;
  let endpoint = first ?? balancer.next(nowMs(), tried, asker);
  let refusals = 0;
  for (const pauseMs of [...roundPausesMs, 0]) {
    while (endpoint !== undefined) {
      endpoint.dials += 1;
      const socket = await dialer.dial(endpoint.endpoint, service).catch(() => undefined);
      endpoint.dials -= 1;
      if (socket !== undefined) {
        endpoint.health.succeeded(nowMs());
        endpoint.vigil?.heard();
        if (!endpoint.isRetired) return { endpoint, socket };
        // It left the table meanwhile, and its container may be about to stop.
        socket.destroy();
      } else {
        endpoint.refused(nowMs());
      }
      counters.retries += 1;
      // One that has left says nothing of those that took its place.
      refusals += Number(!endpoint.isRetired);
      if (isLate() && refusals >= triedEndpointsMin) return undefined;
      tried.add(endpoint);
      endpoint = balancer.next(nowMs(), tried, asker);
    }
    if (balancer.size === 0 || isLate()) return undefined;
    tried.clear();
    await clock.sleep(pauseMs, { signal: uninterrupted });
    endpoint = balancer.next(nowMs(), tried, asker);
  }
  return undefined;
}

/** The search for a connection that is passed on unread. To ask for its address is a system call. */
export function searchFor(client: Socket, { balancer }: LiveBackend): Search {
  return {
    hasLeft: () => client.destroyed,
    tried: new Set(),
    asker: balancer.goesByAddress ? originOf(client) : undefined,
  };
}

/** Of an endpoint that has just dropped a request: whether it did so by dying. */
export async function hasDied(
  endpoint: UpstreamEndpoint,
  { dialer }: ProxyContext,
): Promise<boolean> {
  await clock.sleep(dyingMs, { signal: uninterrupted });
  if (endpoint.isRetired) return true;
  const socket = await dialer.dial(endpoint.endpoint).catch(() => undefined);
  socket?.destroy();
  return socket === undefined;
}

/** What a client is told when none was found. */
export function whyNoEndpoint({ service, balancer, demand }: LiveBackend) {
  return demand === undefined || balancer.size > 0
    ? {
        status: 502,
        message: `No replica of ${service} accepted a connection. Try again in a moment.`,
      }
    : {
        status: 503,
        message: `No replica of ${service} was ready in time, or too many wait for one.`,
      };
}
