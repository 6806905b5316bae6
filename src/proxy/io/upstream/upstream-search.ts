// Gets an upstream connection for a request that found no idle one, or that is being retried.

import type { Asker } from "../../balancer/balancer.ts";
import type { ProxyContext } from "../context.ts";
import { H2cUpstream } from "../http2/h2c-upstream.ts";
import { findEndpoint, type LiveBackend } from "./find-endpoint.ts";
import { UpstreamConnection } from "./upstream-connection.ts";
import type { UpstreamEndpoint } from "./upstream-endpoint.ts";

type Seeker = {
  readonly asker: Asker;
  readonly isH2c: boolean;
  /**
   * Sends the request on one of the endpoint's idle connections. Returns false if there is none.
   */
  readonly takeFree: (endpoint: UpstreamEndpoint) => boolean;
  readonly send: (endpoint: UpstreamEndpoint, upstream: UpstreamConnection | H2cUpstream) => void;
  readonly giveUp: () => void;
};

export class UpstreamSearch {
  readonly #backend: LiveBackend;
  readonly #context: ProxyContext;
  readonly #seeker: Seeker;
  readonly #tried = new Set<UpstreamEndpoint>();
  #isCancelled = false;
  #leaveQueue: (() => void) | undefined;

  constructor(backend: LiveBackend, context: ProxyContext, seeker: Seeker) {
    this.#backend = backend;
    this.#context = context;
    this.#seeker = seeker;
  }

  /** Dials, or reuses a connection that becomes idle while the request is queued. */
  queueFor(endpoint: UpstreamEndpoint | undefined): void {
    const { isH2c } = this.#seeker;
    const costsLittle = endpoint?.isLocal && !isH2c;
    if (costsLittle || endpoint?.queue === undefined) {
      void this.connect(endpoint);
      return;
    }
    const { queue } = endpoint;
    const request = {
      canShare: isH2c,
      takeFree: () => this.#seeker.takeFree(endpoint),
      connect: () => this.connect(endpoint),
      goElsewhere: () => this.#passOver(endpoint),
    };
    this.#leaveQueue = () => queue.leave(request);
    queue.enter(request);
  }

  /** Dials a new connection. Never rejects. */
  async connect(first: UpstreamEndpoint | undefined): Promise<void> {
    const { asker, isH2c, send, giveUp } = this.#seeker;
    const { dialer, nowMs } = this.#context;
    const search = { first, tried: this.#tried, asker, hasLeft: () => this.#isCancelled };
    const found = await findEndpoint(this.#backend, this.#context, search);
    if (found === undefined) {
      if (!this.#isCancelled) giveUp();
      return;
    }
    const { endpoint, socket } = found;
    if (endpoint !== first) this.#backend.balancer.moved(asker, endpoint, nowMs());
    const upstream = isH2c
      ? H2cUpstream.on(socket, endpoint, dialer)
      : new UpstreamConnection(socket, endpoint);
    if (this.#isCancelled) upstream.release(nowMs());
    else send(endpoint, upstream);
    // Queued requests wait for the stream limit, which shows whether they can share the session.
    if (upstream instanceof H2cUpstream) await upstream.untilProven();
  }

  /** Tries all other endpoints before this one. */
  avoid(endpoint: UpstreamEndpoint): void {
    this.#tried.add(endpoint);
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#leaveQueue?.();
  }

  #passOver(endpoint: UpstreamEndpoint): void {
    const { asker, takeFree } = this.#seeker;
    const { balancer } = this.#backend;
    const nowMs = this.#context.nowMs();
    this.avoid(endpoint);
    const next = balancer.next(nowMs, this.#tried, asker);
    if (next !== undefined) balancer.moved(asker, next, nowMs);
    if (next === undefined || !takeFree(next)) this.queueFor(next);
  }
}
