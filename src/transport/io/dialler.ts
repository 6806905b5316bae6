// Dials other nodes and exchanges membership certificates with them.

import type { Connection, Stream } from "@libp2p/interface";
import { peerIdFromString } from "@libp2p/peer-id";
import { z } from "zod";
import {
  CodedError,
  codeOf,
  type Logger,
  messageOf,
  type NodeId,
  nodeId,
} from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { type DialTicket, PeerDialQueue } from "../dial-queue.ts";
import { NetworkError } from "../errors.ts";
import { PeerCodec } from "../peer-codec.ts";
import type { ConnectionMonitor } from "./connection-monitor.ts";
import { dialTimeoutMs, type Libp2pHost } from "./libp2p-host.ts";
import { toMultiaddr } from "./peer-address.ts";
import {
  type Credentials,
  isMembershipExpired,
  readMembership,
  rootSchema,
} from "./pki/credentials.ts";
import { listAdmittingKeys } from "./pki/trust-roots.ts";
import { sendUnaryRequest, serveUnaryRequest } from "./unary-request.ts";
import { helloProtocol, unauthenticatedLimits } from "./unauthenticated-peers.ts";

const packr = new PeerCodec();

/** Error code in the hello response to a node that was removed. */
const removedCode = "removed";

const helloSchema = z.object({
  membership: z.string().max(2_048),
  endorsements: rootSchema.shape.endorsements,
});
const helloResponseSchema = helloSchema.extend({ wasKnown: z.boolean() });

type Hello = z.infer<typeof helloSchema>;

export type DiallerOptions = {
  readonly host: Libp2pHost;
  readonly monitor: ConnectionMonitor;
  readonly credentials: Credentials;
  readonly addressOf: (node: NodeId) => string | undefined;
  readonly isRemoved: (peer: string) => boolean;
  /**
   * Whether the replicated state lists the peer, which admits it by its identity key. It may have
   * been away while its certificate expired or the cluster key was rotated.
   */
  readonly isCommittedMember: (peer: string) => boolean;
  readonly now: () => number;
  readonly onRemoved?: (by: NodeId, message: string) => void;
  /** Called for a peer that is admitted by its certificate. */
  readonly certify: (node: NodeId) => void;
  readonly logger: Logger;
  readonly signal: AbortSignal;
};

type PendingDial = Pick<DialTicket, "prioritize"> & { readonly connection: Promise<Connection> };

/** Opens connections to members. Both sides present their certificates first. */
export class Dialler {
  readonly #options: DiallerOptions;
  #credentials: Credentials;
  /** At most one dial per member. */
  readonly #inFlight = new Map<NodeId, PendingDial>();
  readonly #queue = new PeerDialQueue();
  /** Members whose last dial failed. */
  readonly #failedPeers = new Set<NodeId>();

  constructor(options: DiallerOptions) {
    this.#options = options;
    this.#credentials = options.credentials;
    const { host, logger } = options;
    const handler = (stream: Stream, connection: Connection): Promise<void> =>
      serveUnaryRequest(
        stream,
        (body) => this.#handleHello(connection, body),
        unauthenticatedLimits,
      );
    host.handle(helloProtocol, handler).catch((error: unknown) => {
      logger.error(
        { error: messageOf(error) },
        "cannot register the hello protocol; restart the daemon",
      );
    });
  }

  get credentials(): Credentials {
    return this.#credentials;
  }

  /** Sets the credentials for future handshakes. */
  useCredentials(credentials: Credentials): void {
    this.#credentials = credentials;
  }

  isDialling(node: NodeId): boolean {
    return this.#inFlight.has(node);
  }

  /**
   * Opens a connection. Concurrent calls for the same peer share one attempt.
   * @param isAwaited Whether a caller is waiting to send to the peer.
   * @throws NetworkError `unreachable`, `not_admitted`, or `timed_out` if there was no response
   */
  dial(
    node: NodeId,
    { isAwaited = false }: { readonly isAwaited?: boolean } = {},
  ): Promise<Connection> {
    // A faulty or malicious member can name any node, so keep unknown ones out of the queue.
    if (this.#options.addressOf(node) === undefined) return Promise.reject(noAddressError(node));
    const inFlight = this.#inFlight.get(node) ?? this.#begin(node);
    if (isAwaited) inFlight.prioritize();
    return inFlight.connection;
  }

  #begin(node: NodeId): PendingDial {
    const { admitted, prioritize } = this.#queue.enqueue(this.#failedPeers.has(node));
    const connection = this.#dialWhenAdmitted(node, admitted).finally(() =>
      this.#inFlight.delete(node),
    );
    const inFlight = { connection, prioritize };
    this.#inFlight.set(node, inFlight);
    return inFlight;
  }

  async #dialWhenAdmitted(node: NodeId, admitted: DialTicket["admitted"]): Promise<Connection> {
    const release = await admitted;
    try {
      const connection = await this.#connect(node);
      this.#failedPeers.delete(node);
      return connection;
    } catch (error) {
      if (this.#options.addressOf(node) === undefined) this.#failedPeers.delete(node);
      else this.#failedPeers.add(node);
      throw error;
    } finally {
      release();
    }
  }

  async #connect(node: NodeId): Promise<Connection> {
    const { host, monitor, addressOf, signal: closing } = this.#options;
    const address = addressOf(node);
    if (address === undefined) throw noAddressError(node);
    const signal = timeoutSignal(dialTimeoutMs, closing);
    try {
      const target = toMultiaddr(address, node);
      const connection = await host.dial(target, { signal });
      const wasKnown = await this.#handshake(connection, signal);
      if (wasKnown && monitor.wasKnown(connection)) return connection;
      // Gossipsub ignores a connection opened before admission on either side, so reconnect.
      await host.hangUp(peerIdFromString(node), { signal });
      return await host.dial(target, { signal });
    } catch (error) {
      if (error instanceof NetworkError) throw error;
      const code = signal.aborted || isNoResponse(error) ? "timed_out" : "unreachable";
      throw new NetworkError(code, `Node ${node} cannot be reached: ${messageOf(error)}`, {
        cause: error,
      });
    }
  }

  /** Exchanges certificates. Resolves to whether the peer had already admitted this node. */
  async #handshake(connection: Connection, signal: AbortSignal): Promise<boolean> {
    const reply = await this.#sendHello(connection, packr.pack(this.#ownHello()), signal);
    const { wasKnown, ...hello } = helloResponseSchema.parse(packr.unpack(reply));
    this.#admit(connection.remotePeer.toString(), hello);
    return wasKnown;
  }

  #ownHello(): Hello {
    const { membership, endorsements } = this.#credentials;
    return { membership, ...(endorsements && { endorsements }) };
  }

  async #sendHello(
    connection: Connection,
    body: Uint8Array,
    signal: AbortSignal,
  ): Promise<Uint8Array> {
    try {
      return await sendUnaryRequest(connection, helloProtocol, body, signal);
    } catch (error) {
      const isRemoval = error instanceof NetworkError && error.remoteCode === removedCode;
      if (!isRemoval) throw error;
      this.#options.onRemoved?.(nodeId(connection.remotePeer.toString()), error.message);
      throw new NetworkError("not_admitted", error.message, { cause: error });
    }
  }

  async #handleHello(connection: Connection, body: Uint8Array): Promise<Uint8Array> {
    this.#admit(connection.remotePeer.toString(), helloSchema.parse(packr.unpack(body)));
    return packr.pack({
      ...this.#ownHello(),
      wasKnown: this.#options.monitor.wasKnown(connection),
    });
  }

  /** @throws NetworkError `not_admitted`, CodedError {@link removedCode} */
  #admit(peer: string, hello: Hello): void {
    const { isRemoved, isCommittedMember, now, certify } = this.#options;
    if (isRemoved(peer)) {
      throw new CodedError(
        removedCode,
        `Node ${peer} was removed from the cluster. It must join again as a new node.`,
      );
    }
    if (isCommittedMember(peer)) return;
    const keys = listAdmittingKeys(this.#credentials, hello.endorsements ?? []);
    const membership = readMembership(hello.membership, ...keys);
    if (membership.nodeId !== peer) {
      throw new NetworkError(
        "not_admitted",
        "The membership certificate belongs to another node. The peer must join with its own data directory.",
      );
    }
    if (isMembershipExpired(membership, now())) {
      throw new NetworkError(
        "not_admitted",
        `The membership certificate of ${peer} has expired. Check the clocks; if they are right, that node must join again.`,
      );
    }
    certify(nodeId(peer));
  }
}

export function noAddressError(node: NodeId): NetworkError {
  return new NetworkError(
    "unreachable",
    `The address of node ${node} is unknown. Check that its daemon is running.`,
  );
}

/** Errors that come from this host or a router, not from the peer's host. */
const noResponseCodes: ReadonlySet<unknown> = new Set([
  "EHOSTUNREACH",
  "EHOSTDOWN",
  "ENETUNREACH",
  "ENETDOWN",
  "ETIMEDOUT",
]);

/**
 * Whether the peer's host did not respond. Unlike a refusal, this does not prove that it exited.
 */
export function isNoResponse(error: unknown): boolean {
  if (!(error instanceof Error)) return false;
  return ["AbortError", "TimeoutError"].includes(error.name) || noResponseCodes.has(codeOf(error));
}
