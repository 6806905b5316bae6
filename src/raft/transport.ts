import type { Abortable, NodeId } from "../lib/index.ts";
import type { Steps } from "../lib/steps.ts";
import type { PeerStream, TrafficClass } from "../transport/index.ts";
import type { PeerMessage } from "./message.ts";

/** The network interface through which the Raft runner reaches its peers. */
export interface RaftTransport {
  /** Best effort: messages may be lost, duplicated or delayed. Never blocks or throws. */
  send(to: NodeId, messages: readonly PeerMessage[]): void;
  /** Registers the listener for incoming messages. Called once, before anything is sent. */
  onMessages(listener: (from: NodeId, messages: readonly PeerMessage[]) => void): void;
  /** Registers the listener for lost connections. Called once. */
  onDisconnect(listener: (from: NodeId) => void): void;
  /** Sends a unary request. Rejects if the peer is unreachable or refuses it. */
  request(to: NodeId, body: Uint8Array, options: Abortable & TrafficClass): Promise<Uint8Array>;
  /** Registers the request handler. Called once. */
  onRequest(
    handler: (from: NodeId, body: Uint8Array, options: Abortable) => Promise<Uint8Array>,
  ): void;
  /** Opens a stream to replicate from a peer. Rejects if the peer is unreachable. */
  openStream(to: NodeId, options: Abortable): Promise<PeerStream>;
  /** Registers the handler for replication streams, which must close them. Called once. */
  onStream(handler: (from: NodeId, stream: PeerStream) => Promise<void>): void;
}

/** The state machine that applies committed entries. All methods are synchronous. */
export interface RaftStateMachine {
  /** Called in order and at most once per index. Must not throw for bad input. */
  apply(entry: { readonly index: number; readonly term?: number; readonly data: Uint8Array }): void;
  /** While true, a snapshot is due whatever the policy says. Taking one must reset it. */
  readonly wantsSnapshot?: boolean;
  snapshot(): Uint8Array;
  /** Used instead of `snapshot`, one step per turn. Returns the first step's state, in parts. */
  snapshotInSteps?(): Steps<readonly Uint8Array[]>;
  restore(snapshot: Uint8Array, index: number): void;
  /** Validates a received snapshot before it is stored. Throws if `restore` would. */
  check?(snapshot: Uint8Array): void;
}
