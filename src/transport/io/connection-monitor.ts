// Evicts unauthenticated peers, and finds connections that gossipsub no longer uses.

import type { GossipSub } from "@chainsafe/libp2p-gossipsub";
import type { Connection, PeerId } from "@libp2p/interface";
import { backoffMs, type Clock } from "../../lib/index.ts";

/** How long an unauthenticated peer may stay connected without a handshake or join in progress. */
const unauthenticatedTimeoutMs = 3_000;
/** The limit while one is in progress. A join has to wait for a Raft commit. */
const admissionTimeoutMs = 30_000;
/**
 * Beyond this the oldest unauthenticated connection is closed, so members never queue behind them.
 */
const maxUnauthenticated = 64;
/** Age at which a connection is closed if gossipsub has dropped its peer. */
const droppedPeerTimeoutMs = 5_000;
/** The same for a peer to which gossipsub could not open a stream, as in a burst of joins. */
const missingStreamTimeoutMs = 15_000;
const maxGossipTimeoutMs = 60_000;

export type ConnectionMonitorOptions = {
  readonly isAdmitted: (peer: string) => boolean;
  /** Protocols through which an unauthenticated peer can be admitted. */
  readonly admissionProtocols: ReadonlySet<string>;
  /** Called when a peer is disconnected because it was not admitted in time. */
  readonly onEvicted: (peer: PeerId) => void;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

/** Tracks the age of each connection and enforces the deadlines of unauthenticated peers. */
export class ConnectionMonitor {
  readonly #options: ConnectionMonitorOptions;
  readonly #openedAtMs = new WeakMap<Connection, number>();
  /** Connections opened before their peer was admitted. Gossipsub never uses them. */
  readonly #openedUnauthenticated = new WeakSet<Connection>();
  readonly #unauthenticated = new Set<Connection>();
  readonly #joining = new WeakSet<Connection>();
  /** How often in a row each peer was disconnected for lack of gossip. */
  readonly #hangUps = new Map<string, number>();

  constructor(options: ConnectionMonitorOptions) {
    this.#options = options;
  }

  track(connection: Connection): void {
    const { clock, isAdmitted } = this.#options;
    this.#openedAtMs.set(connection, clock.monotonic());
    if (isAdmitted(connection.remotePeer.toString())) return;
    this.#openedUnauthenticated.add(connection);
    this.#unauthenticated.add(connection);
    connection.addEventListener("close", () => this.#unauthenticated.delete(connection));
    const [oldest] = this.#unauthenticated;
    if (this.#unauthenticated.size > maxUnauthenticated)
      oldest?.abort(new Error("too many unauthenticated peers"));
    void this.#enforceDeadline(connection);
  }

  /**
   * Marks the connection of a join. Its peer is a member once this or an earlier attempt commits,
   * but neither gossips nor responds to pings yet. A deadline replaces those checks.
   */
  trackJoin(connection: Connection): void {
    this.#joining.add(connection);
    const closed = new AbortController();
    connection.addEventListener("close", () => closed.abort());
    this.#options.clock.sleep(admissionTimeoutMs, { signal: closed.signal }).then(
      () => connection.abort(new Error("the join did not finish in time")),
      () => undefined,
    );
  }

  isJoining(connection: Connection): boolean {
    return this.#joining.has(connection);
  }

  /** Whether the peer was a member when the connection opened, so that gossipsub uses it. */
  wasKnown(connection: Connection): boolean {
    return !this.#openedUnauthenticated.has(connection);
  }

  /**
   * Returns the peers that gossipsub has lost, which only reconnecting fixes. Each time in a row
   * doubles that peer's timeout, because overload also delays gossipsub's streams.
   */
  takePeersWithoutGossip(
    connections: readonly Connection[],
    pubsub: GossipSub,
  ): ReadonlySet<string> {
    const now = this.#options.clock.monotonic();
    const gossipPeers = new Set(pubsub.getPeers().map(String));
    const outbound = outboundStreams(pubsub);
    const lost = new Set<string>();
    for (const connection of connections) {
      if (this.#unauthenticated.has(connection) || this.isJoining(connection)) continue;
      const peer = connection.remotePeer.toString();
      const isDropped = !gossipPeers.has(peer);
      const lacksStream = outbound !== undefined && !outbound.has(peer);
      if (!isDropped && !lacksStream) {
        this.#hangUps.delete(peer);
        continue;
      }
      const timeoutMs = backoffMs(this.#hangUps.get(peer) ?? 0, {
        initialMs: isDropped ? droppedPeerTimeoutMs : missingStreamTimeoutMs,
        maxMs: maxGossipTimeoutMs,
      });
      if (now - (this.#openedAtMs.get(connection) ?? now) > timeoutMs) lost.add(peer);
    }
    for (const peer of lost) this.#hangUps.set(peer, (this.#hangUps.get(peer) ?? 0) + 1);
    for (const peer of this.#hangUps.keys()) {
      if (!this.#options.isAdmitted(peer)) this.#hangUps.delete(peer);
    }
    return lost;
  }

  async #enforceDeadline(connection: Connection): Promise<void> {
    const { clock, signal, admissionProtocols, isAdmitted, onEvicted } = this.#options;
    try {
      for (let waitedMs = unauthenticatedTimeoutMs; ; waitedMs += unauthenticatedTimeoutMs) {
        await clock.sleep(unauthenticatedTimeoutMs, { signal });
        if (isAdmitted(connection.remotePeer.toString())) break;
        const isAuthenticating = connection.streams.some(({ protocol }) =>
          admissionProtocols.has(protocol),
        );
        if (isAuthenticating && waitedMs < admissionTimeoutMs) continue;
        connection.abort(new Error("not admitted in time"));
        onEvicted(connection.remotePeer);
        break;
      }
    } catch {
      // The network is closing, which closes all connections.
    }
    this.#unauthenticated.delete(connection);
  }
}

/** Reads a private gossipsub field. Without it, only peers that were dropped entirely are found. */
function outboundStreams(pubsub: GossipSub): ReadonlyMap<unknown, unknown> | undefined {
  return "streamsOutbound" in pubsub && pubsub.streamsOutbound instanceof Map
    ? pubsub.streamsOutbound
    : undefined;
}
