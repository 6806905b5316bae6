// Serves connections to a published port, detecting whether they carry HTTP or raw TCP.

import type { Socket } from "node:net";
import {
  FirstLineWatch,
  isHttp2Preface,
  readFirstLine,
  readFirstWords,
} from "../../http/first-words.ts";
import type { ProxyContext } from "../context.ts";
import { ClientConnection } from "../http1/client-connection.ts";
import type { RouteRequest } from "../http1/dispatch.ts";
import { type Origin, originOf } from "../http1/origin.ts";
import { Http2Connection } from "../http2/http2-connection.ts";
import { clientIdleTimeoutMs, headTimeoutMs, refusalMs, sniffTimeoutMs } from "../limits.ts";
import { RelayedConnection } from "../tcp-relay.ts";
import {
  type FoundEndpoint,
  findEndpoint,
  type LiveBackend,
  searchFor,
} from "../upstream/find-endpoint.ts";
import type { ServedConnection } from "./tcp-listener.ts";

type Beginning = {
  /** Bytes already read from the socket. */
  readonly first?: Buffer | undefined;
  readonly origin?: Origin | undefined;
};

/** Returns a router that sends every request to the port's service. */
export function routeTo(current: () => LiveBackend | undefined): RouteRequest {
  return () => {
    const backend = current();
    return backend && { backend };
  };
}

export function serveHttp(
  socket: Socket,
  route: RouteRequest,
  context: ProxyContext,
  { first, origin = originOf(socket) }: Beginning = {},
): ServedConnection {
  const connection = new ClientConnection(socket, { origin, route, context });
  connection.start(first);
  return connection;
}

/** Routing for a port that is shared with ingress hosts, or that parses HTTP/2. */
type Shared = {
  readonly route: RouteRequest;
  /**
   * Routes clients that send the HTTP/2 preface, which are otherwise relayed. It disables
   * server-first detection: a silent client may still request an ingress host, and HTTP/2 servers
   * speak at once.
   */
  readonly http2Route?: RouteRequest | undefined;
  /** Their middleware must apply, so anything that a server might accept as a request is parsed. */
  readonly hasHostRoutes?: boolean;
};

type FirstOctets = { readonly first?: Buffer | undefined; readonly mayBecomeHttp?: boolean };

/** Closes a relayed connection whose first line turns out to be an HTTP request line. */
function refuseLateRequest(socket: Socket, first: Buffer): void {
  const watch = new FirstLineWatch();
  watch.becomesRequest(first);
  const onData = (chunk: Buffer) => {
    if (watch.becomesRequest(chunk)) socket.destroy();
    else if (watch.isOver) socket.off("data", onData);
  };
  socket.on("data", onData);
}

/**
 * Holds a connection to an `auto` port until one side sends data. The client's first bytes
 * distinguish HTTP from other protocols. To support server-first protocols, a replica is connected
 * and watched after a short delay. Client silence alone decides nothing, since browsers and pools
 * connect long before their first request.
 */
export class UndecidedConnection implements ServedConnection {
  readonly #socket: Socket;
  readonly #backend: () => LiveBackend | undefined;
  readonly #route: RouteRequest;
  readonly #shared: Shared | undefined;
  readonly #context: ProxyContext;
  readonly #sinceMs: number;
  #deadlineMs: number;
  readonly #listenTimer: NodeJS.Timeout | undefined;
  /**
   * The replica that is watched for a greeting. Nothing was sent to it, so it may stop at any time.
   */
  #replica: FoundEndpoint | undefined;
  #listensSinceMs = 0;
  /** An incomplete first line that may still become a request line. */
  #partial: Buffer | undefined;
  #decided: ServedConnection | undefined;

  constructor(
    socket: Socket,
    backend: () => LiveBackend | undefined,
    context: ProxyContext,
    shared?: Shared,
  ) {
    this.#route = shared?.route ?? routeTo(backend);
    this.#shared = shared;
    this.#socket = socket;
    this.#backend = backend;
    this.#context = context;
    this.#sinceMs = context.nowMs();
    this.#deadlineMs = this.#sinceMs + clientIdleTimeoutMs;
    // Read pending input first, since the delay may be this process's rather than the client's.
    const listen = () => setImmediate(() => void this.#listenFirst());
    this.#listenTimer = shared?.http2Route ? undefined : setTimeout(listen, sniffTimeoutMs);
    socket.on("data", this.#onClient);
    socket.once("end", this.#onClient);
    socket.once("close", this.#onClose);
  }

  get idleSinceMs(): number | undefined {
    return this.#decided ? this.#decided.idleSinceMs : this.#sinceMs;
  }

  /** An undecided connection is drained like an idle HTTP connection. */
  drain(): void {
    if (this.#decided === undefined) this.#serveHttp(this.#partial);
    this.#decided?.drain();
  }

  drainSoon(): void {
    if (this.#decided === undefined) this.drain();
    else this.#decided.drainSoon();
  }

  destroy(): void {
    this.#socket.destroy();
  }

  checkDeadline(nowMs: number): void {
    if (this.#decided !== undefined) this.#decided.checkDeadline(nowMs);
    else if (nowMs >= this.#deadlineMs) this.#socket.destroy();
  }

  /** Handles the client's first data or its EOF. */
  readonly #onClient = (chunk?: Buffer): void => {
    if (chunk === undefined) this.#relay({ first: this.#partial });
    else this.#goByWords(this.#partial ? Buffer.concat([this.#partial, chunk]) : chunk);
  };

  #goByWords(first: Buffer): void {
    const { http2Route, hasHostRoutes } = this.#shared ?? {};
    const words = hasHostRoutes ? readFirstWords(first) : readFirstLine(first);
    if (http2Route && isHttp2Preface(first)) this.#serveHttp2(first, http2Route);
    else if (words === "http") this.#serveHttp(first);
    else if (words === "incomplete") this.#awaitRestOfLine(first);
    else this.#relay({ first, mayBecomeHttp: words === "unclear" });
  }

  #awaitRestOfLine(first: Buffer): void {
    if (this.#partial === undefined) this.#deadlineMs = this.#context.nowMs() + headTimeoutMs;
    this.#partial = first;
    this.#stopListening()?.socket.destroy();
  }

  /** Whether the server may still be the first to speak. */
  get #isSilent(): boolean {
    return this.#decided === undefined && this.#partial === undefined && !this.#socket.destroyed;
  }

  /** Handles the server's first data or its close. */
  readonly #onServer = (): void => {
    const hasSpoken = (this.#replica?.socket.readableLength ?? 0) > 0;
    const listenedMs = this.#context.nowMs() - this.#listensSinceMs;
    // An immediate close is a refusal. A later one is a shutdown or an idle timeout.
    if (hasSpoken || listenedMs < refusalMs) this.#relay();
    else this.#onReplicaGone();
  };

  readonly #onClose = (): void => {
    clearTimeout(this.#listenTimer);
    this.#stopListening()?.socket.destroy();
  };

  /** Nothing was exchanged yet, so another replica can take over. */
  readonly #onReplicaGone = (): void => {
    this.#stopListening()?.socket.destroy();
    void this.#listen();
  };

  /** Closes the unused replica connection, since each request is balanced separately. */
  #serveHttp(first?: Buffer): void {
    this.#stopWaiting()?.socket.destroy();
    this.#decided = serveHttp(this.#socket, this.#route, this.#context, { first });
  }

  #serveHttp2(first: Buffer, route: RouteRequest): void {
    const socket = this.#socket;
    this.#stopWaiting();
    socket.unshift(first);
    this.#decided = new Http2Connection(socket, {
      origin: originOf(socket),
      route,
      context: this.#context,
    });
  }

  #relay({ first, mayBecomeHttp = false }: FirstOctets = {}): void {
    const found = this.#stopWaiting();
    const options = { context: this.#context, first, found };
    if (mayBecomeHttp && first !== undefined) refuseLateRequest(this.#socket, first);
    this.#decided = new RelayedConnection(this.#socket, this.#backend, options);
  }

  #stopWaiting(): FoundEndpoint | undefined {
    clearTimeout(this.#listenTimer);
    this.#socket.off("data", this.#onClient);
    this.#socket.off("end", this.#onClient);
    this.#socket.off("close", this.#onClose);
    this.#socket.pause();
    return this.#stopListening();
  }

  /** Closes the client if no replica accepts, as a TCP relay would. */
  async #listenFirst(): Promise<void> {
    if (!this.#isSilent) return;
    await this.#listen();
    if (this.#replica === undefined && this.#isSilent) this.#socket.destroy();
  }

  async #listen(): Promise<void> {
    const backend = this.#backend();
    if (backend === undefined) return;
    const inTurn = { ...backend, balancer: backend.listenBalancer };
    const hasLeft = () => !this.#isSilent;
    const found = await findEndpoint(inTurn, this.#context, {
      ...searchFor(this.#socket, backend),
      hasLeft,
    });
    if (found === undefined) return;
    if (hasLeft()) {
      found.socket.destroy();
      return;
    }
    this.#replica = found;
    this.#listensSinceMs = this.#context.nowMs();
    found.endpoint.onRetired(this.#onReplicaGone);
    // `readable` also fires at EOF, and leaves the data in the socket for the relay.
    found.socket.once("readable", this.#onServer);
    found.socket.once("close", this.#onServer);
  }

  #stopListening(): FoundEndpoint | undefined {
    const replica = this.#replica;
    this.#replica = undefined;
    replica?.endpoint.offRetired(this.#onReplicaGone);
    replica?.socket.off("readable", this.#onServer);
    replica?.socket.off("close", this.#onServer);
    return replica;
  }
}
