// Gives bulk streams their own TCP connections, so that heartbeats never queue behind them.

import { setMaxListeners } from "node:events";
import type { Socket } from "node:net";
import {
  type Abortable,
  type Clock,
  deadline,
  type Logger,
  messageOf,
  type NodeId,
  raceAbort,
  toError,
} from "../../../lib/index.ts";
import { NetworkError } from "../../errors.ts";
import type { PeerNetwork, PeerStream } from "../../peer-network.ts";
import { BulkConnection, BulkStream } from "./bulk-connection.ts";
import { BulkPool } from "./bulk-pool.ts";

/** Asks a peer to dial this node's committed address, and to serve streams on that connection. */
const dialBackProtocol = "/skein/bulk-dial/1";

/** How long a stream waits for a connection. One that arrives later serves the next stream. */
const openTimeoutMs = 2_000;
const headStartMs = 750;
const dialTimeoutMs = 5_000;
/** Connections with all peers, in both directions. */
const maxConnections = 1_024;

type StreamHandler = Parameters<PeerNetwork["handleStream"]>[1];

type BulkTransportOptions = {
  readonly network: Pick<PeerNetwork, "connected" | "request" | "handle">;
  /** The handler of each protocol. */
  readonly handlers: ReadonlyMap<string, StreamHandler>;
  /** Opens a mutually authenticated connection that arrives at the peer's `accept`. */
  readonly dial: (node: NodeId, options: Abortable) => Promise<Socket>;
  /** Whether this node dialled the shared connection, which shows that it can reach the peer. */
  readonly hasDialled: (node: NodeId) => boolean;
  readonly clock: Clock;
  readonly logger: Logger;
};

type Peer = {
  readonly id: NodeId;
  readonly pool: BulkPool;
  readonly disconnected: AbortController;
  dialsBack: boolean;
};

/**
 * Bulk connections exist only while the peer is in `network.connected`. They thus have the
 * authorization of the shared connection, and end when the peer is removed or dropped.
 */
export class BulkTransport {
  readonly #options: BulkTransportOptions;
  readonly #peers = new Map<NodeId, Peer>();
  #connections = 0;
  #reusable = new WeakSet<BulkConnection>();

  constructor(options: BulkTransportOptions) {
    this.#options = options;
    const { network } = options;
    network.handle(dialBackProtocol, async (from) => {
      void this.#serve(await this.#dial(this.#peerOf(from), "server"));
      return new Uint8Array();
    });
    network.connected.subscribe(() => {
      for (const id of this.#peers.keys()) if (!network.connected.get().has(id)) this.drop(id);
    });
  }

  /** Closes all connections with a peer, which breaks their streams. */
  drop(id: NodeId): void {
    const peer = this.#peers.get(id);
    this.#peers.delete(id);
    peer?.disconnected.abort(new Error("the connection was lost"));
    peer?.pool.closeIdle();
  }

  /** Lets the open connections finish their streams, but start no others. */
  expireConnections(): void {
    this.#reusable = new WeakSet();
  }

  /** Opens a stream. Resolves to undefined if the caller has to use the shared connection. */
  async open(to: NodeId, protocol: string, { signal }: Abortable): Promise<PeerStream | undefined> {
    const { network, clock } = this.#options;
    if (!network.connected.get().has(to)) return undefined;
    const { pool } = this.#peerOf(to);
    using limit = deadline(clock, { timeoutMs: openTimeoutMs, signal });
    for (;;) {
      const connection = await pool.take(limit);
      if (connection === undefined) return undefined;
      if (this.#closeIfExpired(connection)) continue;
      using _limit = connection.destroyOnAbort(limit);
      const response = await connection
        .write("open", Buffer.from(protocol))
        .then(() => connection.read("ok", "not_served"))
        .catch(() => undefined);
      // The connection broke while it was idle.
      if (response === undefined) continue;
      if (response.kind === "ok") return new BulkStream(connection, () => pool.add(connection));
      pool.add(connection);
      return undefined;
    }
  }

  /** Takes over a connection that `from` dialled. The caller has authenticated it. Never rejects. */
  async accept(from: NodeId, socket: Socket): Promise<void> {
    try {
      const peer = this.#peerOf(from);
      const connection = this.#track(peer, socket);
      using limit = this.#dialDeadline(peer);
      using _limit = connection.destroyOnAbort(limit);
      const { kind: role } = await connection.read("client", "server");
      await connection.write("ok");
      if (role === "server") peer.pool.add(connection);
      else void this.#serve(connection);
    } catch (error) {
      socket.destroy();
      this.#options.logger.debug(
        { peer: from, error: messageOf(error) },
        "bulk connection rejected",
      );
    }
  }

  #closeIfExpired(connection: BulkConnection): boolean {
    const isExpired = !this.#reusable.has(connection);
    if (isExpired) connection.destroy(new Error("the cluster key was rotated"));
    return isExpired;
  }

  #peerOf(id: NodeId): Peer {
    const { network, hasDialled, clock } = this.#options;
    if (!network.connected.get().has(id))
      throw new NetworkError("not_admitted", `Node ${id} is not a connected member. Try again.`);
    return this.#peers.getOrInsertComputed(id, () => {
      const peer: Peer = {
        id,
        pool: new BulkPool({ connect: () => this.#connect(peer), clock }),
        disconnected: new AbortController(),
        dialsBack: !hasDialled(id),
      };
      setMaxListeners(0, peer.disconnected.signal);
      return peer;
    });
  }

  /**
   * Adds a connection to the pool. The direction that worked last gets a head start on the other, as
   * in Happy Eyeballs (RFC 8305), since a firewall makes a dial hang instead of fail.
   */
  async #connect(peer: Peer): Promise<void> {
    const {
      dialsBack,
      disconnected: { signal },
    } = peer;
    using headStart = deadline(this.#options.clock, { timeoutMs: headStartMs, signal });
    const preferred = this.#connectOneWay(peer, dialsBack).then(() => dialsBack);
    const other = raceAbort(preferred, headStart.signal).catch(() =>
      this.#connectOneWay(peer, !dialsBack).then(() => !dialsBack),
    );
    peer.dialsBack = await Promise.any([preferred, other]);
  }

  async #connectOneWay(peer: Peer, dialsBack: boolean): Promise<void> {
    const { network, logger } = this.#options;
    using limit = this.#dialDeadline(peer);
    try {
      if (dialsBack) await network.request(peer.id, dialBackProtocol, new Uint8Array(), limit);
      else peer.pool.add(await this.#dial(peer, "client"));
    } catch (error) {
      logger.debug({ peer: peer.id, dialsBack, error: messageOf(error) }, "bulk dial failed");
      throw error;
    }
  }

  async #dial(peer: Peer, role: "client" | "server"): Promise<BulkConnection> {
    using limit = this.#dialDeadline(peer);
    const connection = this.#track(peer, await this.#options.dial(peer.id, limit));
    using _limit = connection.destroyOnAbort(limit);
    await connection.write(role);
    await connection.read("ok");
    return connection;
  }

  #dialDeadline({ disconnected: { signal } }: Peer): Abortable & Disposable {
    return deadline(this.#options.clock, { timeoutMs: dialTimeoutMs, signal });
  }

  #track({ id, disconnected }: Peer, socket: Socket): BulkConnection {
    const connection = new BulkConnection(socket, id);
    const subscription = connection.destroyOnAbort(disconnected);
    this.#reusable.add(connection);
    this.#connections += 1;
    void connection.closed.then(() => {
      subscription[Symbol.dispose]();
      this.#connections -= 1;
    });
    if (this.#connections > maxConnections)
      connection.destroy(new Error(`more than ${maxConnections} bulk connections are open`));
    return connection;
  }

  /** Serves the connection's next stream, and then continues with the one after. Never rejects. */
  async #serve(connection: BulkConnection): Promise<void> {
    const serveNext = () => void this.#serve(connection);
    let stream: PeerStream | undefined;
    try {
      const { payload } = await connection.read("open");
      if (this.#closeIfExpired(connection)) return;
      const handler = this.#options.handlers.get(payload.toString());
      await connection.write(handler === undefined ? "not_served" : "ok");
      if (handler === undefined) return serveNext();
      stream = new BulkStream(connection, serveNext);
      await handler(connection.peer, stream);
    } catch (error) {
      stream?.abort(toError(error));
    }
  }
}
