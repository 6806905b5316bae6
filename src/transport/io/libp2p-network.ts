// Implements the peer network on libp2p, restricted to admitted members.

import type { Socket } from "node:net";
import { TopicValidatorResult } from "@chainsafe/libp2p-gossipsub";
import type { Connection, PeerId, Stream } from "@libp2p/interface";
import { peerIdFromString } from "@libp2p/peer-id";
import {
  type Abortable,
  Cell,
  type Clock,
  type Logger,
  messageOf,
  type NodeId,
  nodeId,
  type Random,
  type ReadableCell,
  toError,
} from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { awaitPeer, NetworkError, toAbortError } from "../errors.ts";
import { checkSize, maxMessageBytes } from "../limits.ts";
import type { PeerNetwork, PeerStream, TrafficClass } from "../peer-network.ts";
import { BulkTransport } from "./bulk/bulk-transport.ts";
import { ConnectionMonitor } from "./connection-monitor.ts";
import { Dialler, noAddressError } from "./dialler.ts";
import { FramedStream } from "./framed-stream.ts";
import { forwardWithJitter } from "./gossip-forwarding.ts";
import { createLibp2pHost, type Libp2pHost } from "./libp2p-host.ts";
import { PeerConnector } from "./peer-connector.ts";
import type { Credentials } from "./pki/credentials.ts";
import type { Identity } from "./pki/identity.ts";
import {
  sendBulkRequest,
  sendUnaryRequest,
  serveBulkRequest,
  serveUnaryRequests,
  toStreamError,
} from "./unary-request.ts";
import { admissionProtocols } from "./unauthenticated-peers.ts";

/** Timeout for negotiating a stream's protocol. */
const negotiationMs = 4_000;
/** Connections opened within this time count as simultaneous dials, and both are kept. */
const simultaneousDialMs = 5_000;
const streamLimits = { maxInboundStreams: 1_000, maxOutboundStreams: 1_000 };

/** Timeout for a ping on an open connection. */
const pingTimeoutMs = 1_500;

export type BulkDial = Abortable & {
  readonly nodeId: NodeId;
  readonly address: string;
  readonly credentials: Credentials;
};

export type NetworkOptions = {
  readonly identity: Identity;
  readonly credentials: Credentials;
  readonly listen: { readonly host: string; readonly port: number };
  /** Returns a member's `HOST:PORT` from the replicated state. */
  readonly addressOf: (node: NodeId) => string | undefined;
  /** Opens a connection that arrives at the peer's `acceptBulk`. Without it, none is used. */
  readonly dialBulk?: (dial: BulkDial) => Promise<Socket>;
  /** The members in this node's copy of the replicated state. */
  readonly members: ReadableCell<ReadonlySet<NodeId>>;
  /** Removed members, whose certificates are no longer accepted. */
  readonly removed?: ReadableCell<ReadonlySet<NodeId>>;
  /** Whether members that appear from now on have just joined, as opposed to being replayed. */
  readonly hasReplayedLog?: () => boolean;
  /** Called when a member reports that this node was removed from the cluster. */
  readonly onRemoved?: (by: NodeId, message: string) => void;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
};

/** Starts libp2p and connects to the other members. */
export async function startLibp2pNetwork(options: NetworkOptions): Promise<Libp2pNetwork> {
  const certified = new Set<string>();
  const { identity, listen, members, removed } = options;
  const isRemoved = (peer: string) => removed?.get().has(nodeId(peer)) ?? false;
  const isAdmitted = (peer: string) =>
    !isRemoved(peer) && (certified.has(peer) || members.get().has(nodeId(peer)));
  const host = await createLibp2pHost({ identity, listen, isAdmitted });
  return new Libp2pNetwork(options, { host, certified, isAdmitted, isRemoved });
}

type Parts = {
  readonly host: Libp2pHost;
  /** Peers that presented a valid membership certificate. */
  readonly certified: Set<string>;
  readonly isAdmitted: (peer: string) => boolean;
  readonly isRemoved: (peer: string) => boolean;
};

export class Libp2pNetwork implements PeerNetwork {
  readonly self: NodeId;
  readonly #options: NetworkOptions;
  readonly #parts: Parts;
  readonly #host: Libp2pHost;
  readonly #connected = new Cell<ReadonlySet<NodeId>>(new Set());
  readonly #topics = new Map<string, Set<(from: NodeId, body: Uint8Array) => void>>();
  readonly #closing = new AbortController();
  readonly #monitor: ConnectionMonitor;
  readonly #dialler: Dialler;
  readonly #connector: PeerConnector;
  readonly #bulk: BulkTransport | undefined;
  readonly #bulkHandlers = new Map<string, (from: NodeId, stream: PeerStream) => Promise<void>>();
  readonly #unsubscribe: readonly (() => void)[];

  constructor(options: NetworkOptions, parts: Parts) {
    this.self = options.identity.nodeId;
    this.#options = options;
    this.#parts = parts;
    this.#host = parts.host;
    const { clock, random, logger, members, removed } = options;
    const { signal } = this.#closing;
    this.#monitor = new ConnectionMonitor({
      isAdmitted: parts.isAdmitted,
      admissionProtocols,
      onEvicted: (peer) => this.#forget(peer),
      clock,
      signal,
    });
    const update = () => this.#update();
    this.#host.addEventListener("peer:connect", update);
    this.#host.addEventListener("peer:disconnect", update);
    this.#host.addEventListener("connection:open", ({ detail }) => {
      this.#monitor.track(detail);
      this.#identify(detail);
      this.#dropStaleConnections(detail);
    });
    this.#host.services.pubsub.addEventListener("message", ({ detail }) => {
      if (detail.type !== "signed") return;
      const listeners = this.#topics.get(detail.topic) ?? [];
      for (const listener of listeners) listener(nodeId(detail.from.toString()), detail.data);
    });
    forwardWithJitter(this.#host.services.pubsub, { clock, random, signal });
    this.#dialler = new Dialler({
      ...options,
      host: this.#host,
      monitor: this.#monitor,
      isRemoved: parts.isRemoved,
      isCommittedMember: (peer) => members.get().has(nodeId(peer)),
      now: () => clock.now(),
      certify: (node) => this.certify(node),
      signal,
    });
    this.#bulk = this.#createBulkTransport();
    this.#connector = new PeerConnector({
      others: () =>
        [...members.get()].filter((node) => node !== this.self && !parts.isRemoved(node)),
      isConnected: (node) => this.#connected.get().has(node),
      dial: (node) => this.#dialler.dial(node),
      hasReplayedLog: options.hasReplayedLog ?? (() => false),
      onReconcile: () => {
        this.#update();
        this.#hangUpWithoutGossip();
      },
      clock,
      random,
      logger,
      signal,
    });
    this.#unsubscribe = [
      members.subscribe(() => {
        this.#update();
        this.#connector.wake();
      }),
      removed?.subscribe(update) ?? (() => undefined),
    ];
  }

  get connected(): ReadableCell<ReadonlySet<NodeId>> {
    return this.#connected;
  }

  /** The loopback port to which the proxy forwards libp2p connections. */
  get listenPort(): number {
    for (const address of this.#host.getMultiaddrs()) {
      const match = /\/tcp\/(\d+)/.exec(address.toString());
      if (match?.[1] !== undefined) return Number(match[1]);
    }
    throw new Error("libp2p is not listening on any port; check --listen");
  }

  /** The underlying libp2p node. The join protocol uses it to serve unauthenticated peers. */
  get host(): Libp2pHost {
    return this.#host;
  }

  /** Exempts the connection of a join from the liveness checks for members. */
  trackJoin(connection: Connection): void {
    this.#monitor.trackJoin(connection);
  }

  /** Admits a node that has just joined, before the local replicated state lists it. */
  certify(node: NodeId): void {
    this.#parts.certified.add(node);
    this.#update();
  }

  /** Makes this node connect to every member, at any size of the cluster. */
  setOutboundOnly(isOutboundOnly: boolean): void {
    this.#connector.setOutboundOnly(isOutboundOnly);
  }

  /** Uses renewed certificates for new connections. Open ones are unaffected. */
  useCredentials(credentials: Credentials): void {
    this.#dialler.useCredentials(credentials);
  }

  /** Makes peers present their certificates again, after a root was retired. */
  forgetCertificates(): void {
    this.#parts.certified.clear();
    for (const peer of this.#connected.get()) {
      if (!this.#parts.isAdmitted(peer)) this.drop(peer, "The cluster key was rotated.");
    }
    this.#update();
    this.#bulk?.expireConnections();
  }

  /** Takes over a bulk connection whose certificate was verified to be that of `from`. */
  async acceptBulk(from: NodeId, socket: Socket): Promise<void> {
    if (this.#bulk === undefined) socket.destroy();
    else await this.#bulk.accept(from, socket);
  }

  async request(
    to: NodeId,
    protocol: string,
    body: Uint8Array,
    { signal, isBulk }: Abortable & TrafficClass,
  ): Promise<Uint8Array> {
    const bulk = isBulk ? await this.#openBulk(to, protocol, signal) : undefined;
    if (bulk !== undefined) return await sendBulkRequest(bulk, body, { peer: to, signal });
    return await sendUnaryRequest(await this.#connectionTo(to, signal), protocol, body, signal);
  }

  handle(
    protocol: string,
    handler: (from: NodeId, body: Uint8Array, options: Abortable) => Promise<Uint8Array>,
  ): void {
    this.#bulkHandlers.set(protocol, (from, stream) =>
      serveBulkRequest(stream, (body, signal) => handler(from, body, { signal })),
    );
    this.#register(protocol, (stream, from, connection) =>
      serveUnaryRequests(stream, (body, signal) => handler(from, body, { signal }), {
        connection,
        isAdmitted: () => this.#parts.isAdmitted(from),
      }),
    );
  }

  async openStream(
    to: NodeId,
    protocol: string,
    { signal, isBulk }: Abortable & TrafficClass,
  ): Promise<PeerStream> {
    const bulk = isBulk ? await this.#openBulk(to, protocol, signal) : undefined;
    if (bulk !== undefined) return bulk;
    const connection = await this.#connectionTo(to, signal);
    const bounded = timeoutSignal(negotiationMs, signal);
    try {
      const stream = await connection.newStream(protocol, {
        signal: bounded,
        negotiateFully: false,
        maxOutboundStreams: streamLimits.maxOutboundStreams,
      });
      return new FramedStream(stream, to);
    } catch (error) {
      throw bounded.aborted
        ? toAbortError(bounded, to)
        : toStreamError(error, { peer: to, protocol });
    }
  }

  handleStream(
    protocol: string,
    handler: (from: NodeId, stream: PeerStream) => Promise<void>,
  ): void {
    this.#bulkHandlers.set(protocol, handler);
    this.#register(protocol, async (stream, from) => {
      try {
        await handler(from, new FramedStream(stream, from));
      } catch (error) {
        stream.abort(toError(error));
      }
    });
  }

  async publish(topic: string, body: Uint8Array): Promise<void> {
    // Receivers would permanently drop this node from gossipsub after an oversized message.
    checkSize(body, { what: "message", maxBytes: maxMessageBytes });
    this.#closing.signal.throwIfAborted();
    try {
      await this.#host.services.pubsub.publish(topic, body);
    } catch (error) {
      throw new NetworkError("unreachable", `Cannot publish the message: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }

  subscribe(topic: string, listener: (from: NodeId, body: Uint8Array) => void): void {
    const known = this.#topics.get(topic);
    if (known !== undefined) {
      known.add(listener);
      return;
    }
    this.#topics.set(topic, new Set([listener]));
    const { pubsub } = this.#host.services;
    pubsub.topicValidators.set(topic, (_, message) => {
      const isValid =
        message.type === "signed" &&
        this.#parts.isAdmitted(message.from.toString()) &&
        message.data.length <= maxMessageBytes;
      return isValid ? TopicValidatorResult.Accept : TopicValidatorResult.Ignore;
    });
    pubsub.subscribe(topic);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort(
      new NetworkError(
        "unreachable",
        "This node is stopping. Use another node, or wait for its restart.",
      ),
    );
    for (const unsubscribe of this.#unsubscribe) unsubscribe();
    await this.#connector.done;
    await this.#host.stop();
    this.#update();
  }

  #createBulkTransport(): BulkTransport | undefined {
    const { dialBulk, addressOf, clock, logger } = this.#options;
    if (dialBulk === undefined) return undefined;
    return new BulkTransport({
      network: this,
      handlers: this.#bulkHandlers,
      dial: async (node, { signal }) => {
        const address = addressOf(node);
        if (address === undefined) throw noAddressError(node);
        const { credentials } = this.#dialler;
        return await dialBulk({ nodeId: node, address, credentials, signal });
      },
      hasDialled: (node) =>
        this.#host
          .getConnections(peerIdFromString(node))
          .some(({ direction }) => direction === "outbound"),
      clock,
      logger,
    });
  }

  async #openBulk(
    to: NodeId,
    protocol: string,
    signal: AbortSignal,
  ): Promise<PeerStream | undefined> {
    // A peer accepts bulk connections only beside the shared one.
    await this.#connectionTo(to, signal);
    return await this.#bulk?.open(to, protocol, { signal });
  }

  #register(
    protocol: string,
    serve: (stream: Stream, from: NodeId, connection: Connection) => Promise<void>,
  ): void {
    const handler = async (stream: Stream, connection: Connection): Promise<void> => {
      const peer = connection.remotePeer.toString();
      if (this.#parts.isAdmitted(peer)) await serve(stream, nodeId(peer), connection);
      else
        stream.abort(
          new NetworkError(
            "not_admitted",
            "Only members may use this protocol. Join the cluster first.",
          ),
        );
    };
    this.#host.handle(protocol, handler, streamLimits).catch((error: unknown) => {
      this.#options.logger.error(
        { protocol, error: messageOf(error) },
        "cannot register protocol; restart the daemon",
      );
    });
  }

  /** Updates `connected` and disconnects removed nodes. */
  #update(): void {
    const peers = new Set<NodeId>();
    // This runs every few seconds, so avoid `getPeers()`, which decodes every peer id again.
    const peerIds = this.#host.getConnections().map(({ remotePeer }) => remotePeer.toString());
    for (const peer of new Set(peerIds)) {
      const wasMember = this.#connected.get().has(nodeId(peer));
      if (this.#parts.isRemoved(peer)) {
        // A removed node may reconnect unauthenticated, so that it can learn of its removal.
        if (wasMember) this.drop(nodeId(peer), "The node was removed from the cluster.");
      } else if (this.#parts.isAdmitted(peer)) peers.add(nodeId(peer));
    }
    if (peers.symmetricDifference(this.#connected.get()).size === 0) return;
    this.#connected.set(peers);
    this.#connector?.wake();
  }

  async #connectionTo(to: NodeId, signal: AbortSignal): Promise<Connection> {
    if (signal.aborted) throw toAbortError(signal, to);
    const open = this.#host
      .getConnections()
      .find(({ status, remotePeer }) => status === "open" && remotePeer.toString() === to);
    if (open !== undefined && this.#parts.isAdmitted(to)) {
      // An outbound connection may still be in its handshake.
      if (!this.#dialler.isDialling(to) || open.direction === "inbound") return open;
    }
    const connection = this.#dialler.dial(to, { isAwaited: true });
    return await awaitPeer(connection, { signal, peer: to });
  }

  /** Disconnects peers that gossipsub dropped, since only a new connection restores them. */
  #hangUpWithoutGossip(): void {
    const connections = this.#host.getConnections();
    for (const peer of this.#monitor.takePeersWithoutGossip(
      connections,
      this.#host.services.pubsub,
    )) {
      this.#options.logger.debug({ peer }, "peer dropped by gossipsub, reconnecting");
      this.#hangUp(peer);
    }
  }

  /**
   * Recovers from a change of this host's addresses, which leaves old connections half-open. Closes
   * those that fail a ping and redials immediately.
   */
  async reconnect(): Promise<void> {
    const { ping } = this.#host.services;
    this.#connector.dialNow();
    const pings = [...this.#connected.get()].map(async (peer) => {
      const signal = timeoutSignal(pingTimeoutMs, this.#closing.signal);
      await ping.ping(peerIdFromString(peer), { signal }).catch(() => this.drop(peer));
    });
    await Promise.all(pings);
  }

  drop(peer: NodeId, message = "The peer does not respond."): void {
    const reason = new NetworkError("unreachable", message);
    for (const connection of this.#host.getConnections(peerIdFromString(peer))) {
      if (this.#monitor.isJoining(connection) && !this.#parts.isRemoved(peer)) continue;
      // Abort, because a graceful close would wait for the peer.
      connection.abort(reason);
    }
  }

  /**
   * Closes a peer's older connections when it dials in. It dials only when it has none, so they are
   * dead, even if a firewall that drops their packets hides this.
   */
  #dropStaleConnections({ id, direction, remotePeer, timeline }: Connection): void {
    if (direction !== "inbound") return;
    const reason = new NetworkError("unreachable", "The peer has reconnected. Try again.");
    for (const other of this.#host.getConnections(remotePeer)) {
      const isOld = timeline.open - other.timeline.open > simultaneousDialMs;
      if (other.id === id || !isOld) continue;
      other.abort(reason);
      this.#bulk?.drop(nodeId(remotePeer.toString()));
    }
  }

  /** Runs identify, from which gossipsub learns that the peer supports it. */
  #identify(connection: Connection): void {
    if (!this.#parts.isAdmitted(connection.remotePeer.toString())) return;
    this.#host.services.identify.identify(connection).catch(() => undefined);
  }

  /** libp2p stores every peer that ever connected, and an attacker can create any number of ids. */
  #forget(peer: PeerId): void {
    this.#host.peerStore.delete(peer).catch(() => undefined);
  }

  #hangUp(peer: string): void {
    this.#host.hangUp(peerIdFromString(peer)).catch(() => undefined);
  }
}
