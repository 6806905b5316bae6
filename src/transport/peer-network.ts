import type { Abortable, NodeId, ReadableCell } from "../lib/index.ts";

export type TrafficClass = {
  /**
   * Requests a dedicated connection, for a call that may carry much data. If the peer cannot provide
   * one, the call uses the connection that heartbeats and all other calls share.
   */
  readonly isBulk?: boolean | undefined;
};

/**
 * The network between daemons: unary requests, long-lived frame streams and pub/sub topics. Only
 * admitted members can use it, and `from` is always authenticated.
 */
export interface PeerNetwork extends AsyncDisposable {
  readonly self: NodeId;
  /** Other members with an open connection. */
  readonly connected: ReadableCell<ReadonlySet<NodeId>>;
  /**
   * Resets the connection to an unresponsive peer. After a power loss, the old connection would
   * stay half-open for minutes and swallow all messages.
   */
  drop(peer: NodeId): void;

  /**
   * Sends one request and returns its response, each at most 1 MiB.
   * @throws NetworkError `unreachable`, `timed_out` (also if `signal` times out), `too_large`, or
   * `refused` (with the peer's code and message; `not_served` if it has no handler).
   */
  request(
    to: NodeId,
    protocol: string,
    body: Uint8Array,
    options: Abortable & TrafficClass,
  ): Promise<Uint8Array>;
  /** Registers a request handler. A `CodedError` that it throws reaches the caller as `refused`. */
  handle(
    protocol: string,
    handler: (from: NodeId, body: Uint8Array, options: Abortable) => Promise<Uint8Array>,
  ): void;

  openStream(to: NodeId, protocol: string, options: Abortable & TrafficClass): Promise<PeerStream>;
  /** Registers a stream handler, which must close the stream. A rejection aborts it. */
  handleStream(
    protocol: string,
    handler: (from: NodeId, stream: PeerStream) => Promise<void>,
  ): void;

  /** Broadcasts at most 16 KiB to all directly or indirectly connected members. Best effort. */
  publish(topic: string, body: Uint8Array): Promise<void>;
  /** `from` is the author, even if another member relayed the message. */
  subscribe(topic: string, listener: (from: NodeId, body: Uint8Array) => void): void;
}

/**
 * A two-way stream of frames, each at most 4 MiB. Each side closes its own direction; a
 * reader that stops reading makes the other side's `send` wait.
 */
export interface PeerStream {
  /** Whether the stream has a connection to itself, so that its data delays nothing else. */
  readonly isDedicated?: boolean;
  /** Resolves when the stream can accept more data. */
  send(frame: Uint8Array, options: Abortable): Promise<void>;
  /**
   * Ends when the peer closes, and throws NetworkError if the stream breaks. Can be read only once:
   * leaving the loop discards all further frames.
   */
  frames(): AsyncIterable<Uint8Array>;
  /**
   * Closes the sending direction and resolves once it is flushed. Frames from the peer still
   * arrive. The flush is limited by the signal, or to 10 s.
   */
  close(options?: { readonly signal?: AbortSignal }): Promise<void>;
  abort(reason: Error): void;
}
