import type { Asker } from "../../balancer/balancer.ts";
import type { ProxyContext } from "../context.ts";
import { H2cUpstream } from "../http2/h2c-upstream.ts";
import { findEndpoint, type LiveBackend } from "./find-endpoint.ts";
import { UpstreamConnection } from "./upstream-connection.ts";
import type { UpstreamEndpoint } from "./upstream-endpoint.ts";

type Seeker = {
  readonly asker: Asker;
  readonly isH2c: boolean;
  /** Whether the endpoint had a free connection, and the request was sent on it. */
  readonly takeFree: (endpoint: UpstreamEndpoint) => boolean;
  readonly send: (endpoint: UpstreamEndpoint, upstream: UpstreamConnection | H2cUpstream) => void;
  readonly giveUp: () => void;
};

/** Gets a connection for one request that has found no free one, or has lost the one it had. */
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

  /** Takes a new connection, or one that comes free while the request waits for its turn. */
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

  /** Takes only a new one. Never rejects. */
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
    // Those in the queue behind it learn first whether there is room for them too.
    if (upstream instanceof H2cUpstream) await upstream.untilProven();
  }

  /** All others are tried before it. */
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
