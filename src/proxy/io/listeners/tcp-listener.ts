// A TCP listener that tracks its connections for limits, deadlines and draining.

import { createServer, type Server, type Socket } from "node:net";
import { setImmediate as nextTurn } from "node:timers/promises";
import { Slab } from "../../slab.ts";
import { drainTimeoutMs, retiredIdleMs, sweepBatchSize } from "../limits.ts";
import { adoptListener, bind, boundAddress, type PortSharing } from "../sockets/bind.ts";
import { absorbErrors } from "../sockets/connect-tcp.ts";
import { allowDeferredEnd, clearSocketReferences } from "../sockets/direct-io.ts";
import { ioBatcher } from "../sockets/io-batcher.ts";
import type { ConnectionLimit, CountedConnection } from "./connection-limit.ts";
import type { InheritedPort } from "./inherited-ports.ts";

/** An open connection that a listener has accepted. */
export interface ServedConnection extends CountedConnection {
  /** The port is being removed: close at the next point where nothing is lost. */
  drain(): void;
  /** The process is stopping: if the protocol has no such point, close at the first silence. */
  drainForShutdown(): void;
  checkDeadline(nowMs: number): void;
}

export type ServeSocket = (socket: Socket) => ServedConnection;

type ListenerOptions = {
  readonly host: string;
  readonly port: number;
  readonly sharing?: PortSharing | undefined;
  readonly serve: ServeSocket;
  readonly limit: ConnectionLimit;
  readonly inherited?: InheritedPort | undefined;
};

export class TcpListener {
  readonly #server: Server;
  readonly #connections = new Slab<ServedConnection>();
  #drainTimer: NodeJS.Timeout | undefined;
  #isChecking = false;

  /** Rejects when the port cannot be bound. */
  static async open(options: ListenerOptions): Promise<TcpListener> {
    const listener = new TcpListener(options);
    const server = listener.#server;
    const { host, port, sharing, inherited } = options;
    if (inherited === undefined) await bind(server, host, port, sharing);
    else await adoptListener(server, inherited.server);
    // Accept errors such as EMFILE are transient.
    absorbErrors(server);
    for (const socket of inherited?.waiting ?? []) {
      socket.allowHalfOpen = true;
      socket.setNoDelay(true);
      server.emit("connection", socket);
    }
    return listener;
  }

  private constructor({ serve, limit }: ListenerOptions) {
    this.#server = createServer({ noDelay: true, allowHalfOpen: true }, (socket) => {
      absorbErrors(socket);
      if (!limit.ensureCapacity()) {
        socket.destroy();
        return;
      }
      ioBatcher.onAccepted();
      allowDeferredEnd(socket);
      const connection = serve(socket);
      const index = this.#connections.add(connection);
      const globalIndex = limit.add(connection);
      socket.on("close", () => {
        limit.remove(connection, globalIndex);
        this.#connections.remove(connection, index);
        this.#endDrainWhenEmpty();
        clearSocketReferences(socket);
      });
    });
  }

  get host(): string {
    return boundAddress(this.#server);
  }

  checkDeadlines(nowMs: number): void {
    if (!(this.isEmpty || this.#isChecking)) void this.#checkInBatches(nowMs);
  }

  /** Checking thousands at once would delay every request by milliseconds. */
  async #checkInBatches(nowMs: number): Promise<void> {
    this.#isChecking = true;
    for (const batch of this.#connections.batches(sweepBatchSize)) {
      for (const connection of batch) connection.checkDeadline(nowMs);
      if (this.#connections.size > sweepBatchSize) await nextTurn();
    }
    this.#isChecking = false;
  }

  /** Closes connections as soon as they fall silent. */
  drainForShutdown(): void {
    for (const connection of this.#connections.all()) connection.drainForShutdown();
  }

  /** Stops accepting, and lets open connections finish within the drain timeout. */
  drain(): void {
    clearTimeout(this.#drainTimer);
    this.#server.close();
    for (const connection of this.#connections.all()) connection.drain();
    this.#drainTimer = setTimeout(() => this.destroy(), drainTimeoutMs);
    this.#endDrainWhenEmpty();
  }

  /**
   * Stops accepting after a hot restart. Draining is delayed, since a request may be in transit.
   */
  retire(): void {
    this.#server.close();
    this.#drainTimer = setTimeout(() => {
      for (const connection of this.#connections.all()) connection.drain();
    }, retiredIdleMs);
    this.#endDrainWhenEmpty();
  }

  destroy(): void {
    clearTimeout(this.#drainTimer);
    this.#server.close();
    for (const connection of this.#connections.all()) connection.destroy();
  }

  get isEmpty(): boolean {
    return this.#connections.size === 0;
  }

  #endDrainWhenEmpty(): void {
    if (this.isEmpty) clearTimeout(this.#drainTimer);
  }
}
