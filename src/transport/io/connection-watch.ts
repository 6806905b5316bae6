// Evicts unauthenticated peers, and finds connections that gossipsub no longer uses.

import type { GossipSub } from "@chainsafe/libp2p-gossipsub";
import type { Connection, PeerId } from "@libp2p/interface";
import type { Clock } from "../../lib/index.ts";

/** How long an unauthenticated peer may stay connected without a handshake or join in progress. */
const strangerMs = 3_000;
/** The limit while one is in progress. A join has to wait for a Raft commit. */
const admissionMs = 30_000;
/**
 * Beyond this the oldest unauthenticated connection is closed, so members never queue behind them.
 */
const maxStrangers = 64;
/** Age at which a connection is closed if gossipsub has dropped its peer. */
const deafMs = 5_000;
/** The same for a peer to which gossipsub could not open a stream, as in a burst of joins. */
const muteMs = 15_000;

export type ConnectionWatchOptions = {
  readonly isAdmitted: (peer: string) => boolean;
  /** Protocols through which an unauthenticated peer can be admitted. */
  readonly admitting: ReadonlySet<string>;
  /** Called when a peer is disconnected because it was not admitted in time. */
  readonly onShownOut: (peer: PeerId) => void;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

/** Tracks the age of each connection and enforces the deadlines of unauthenticated peers. */
export class ConnectionWatch {
  readonly #options: ConnectionWatchOptions;
  readonly #openedAtMs = new WeakMap<Connection, number>();
  /** Connections opened before their peer was admitted. Gossipsub never uses them. */
  readonly #fromStrangers = new WeakSet<Connection>();
  readonly #strangers = new Set<Connection>();

  constructor(options: ConnectionWatchOptions) {
    this.#options = options;
  }

  opened(connection: Connection): void {
    const { clock, isAdmitted } = this.#options;
    this.#openedAtMs.set(connection, clock.monotonic());
    if (isAdmitted(connection.remotePeer.toString())) return;
    this.#fromStrangers.add(connection);
    this.#strangers.add(connection);
    connection.addEventListener("close", () => this.#strangers.delete(connection));
    const [oldest] = this.#strangers;
    if (this.#strangers.size > maxStrangers)
      oldest?.abort(new Error("too many unauthenticated peers"));
    void this.#watch(connection);
  }

  /** Whether the peer was a member when the connection opened, so that gossipsub uses it. */
  wasKnown(connection: Connection): boolean {
    return !this.#fromStrangers.has(connection);
  }

  /** Returns the connections whose peer gossipsub has lost. Only reconnecting fixes that. */
  deaf(connections: readonly Connection[], pubsub: GossipSub): readonly Connection[] {
    const now = this.#options.clock.monotonic();
    const heard = new Set(pubsub.getPeers().map(String));
    const spokenTo = outboundStreams(pubsub);
    return connections.filter((connection) => {
      const ageMs = now - (this.#openedAtMs.get(connection) ?? now);
      const peer = connection.remotePeer.toString();
      if (this.#strangers.has(connection)) return false;
      if (ageMs > muteMs && spokenTo !== undefined && !spokenTo.has(peer)) return true;
      return ageMs > deafMs && !heard.has(peer);
    });
  }

  async #watch(connection: Connection): Promise<void> {
    const { clock, signal, admitting, isAdmitted, onShownOut } = this.#options;
    try {
      for (let waitedMs = strangerMs; ; waitedMs += strangerMs) {
        await clock.sleep(strangerMs, { signal });
        if (isAdmitted(connection.remotePeer.toString())) break;
        const isAtIt = connection.streams.some(({ protocol }) => admitting.has(protocol));
        if (isAtIt && waitedMs < admissionMs) continue;
        connection.abort(new Error("not admitted in time"));
        onShownOut(connection.remotePeer);
        break;
      }
    } catch {
      // The network is closing, which closes all connections.
    }
    this.#strangers.delete(connection);
  }
}

/** Reads a private gossipsub field. Without it, only peers that were dropped entirely are found. */
function outboundStreams(pubsub: GossipSub): ReadonlyMap<unknown, unknown> | undefined {
  return "streamsOutbound" in pubsub && pubsub.streamsOutbound instanceof Map
    ? pubsub.streamsOutbound
    : undefined;
}
