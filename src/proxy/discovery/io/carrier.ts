import type { Socket } from "node:net";
import type { NodeId } from "../../../lib/index.ts";
import type { Call, CallFailure, Destination, Way } from "../call.ts";

/** Datagrams between one socket of a caller and one task. */
export interface Flow {
  /** Drops what there is no room for. */
  send(datagram: Uint8Array): void;
  close(): void;
}

export type FlowListener = {
  readonly onDatagram: (datagram: Uint8Array) => void;
  /** Once, whoever has ended it. */
  readonly onClose: () => void;
};

/** Moves the bytes of calls. Where they go, and whether they may, is decided elsewhere. */
export interface Carrier {
  /**
   * Joins a caller's connection, which was accepted paused and half-open, with a task. Within one
   * connect timeout it resolves: with a failure, and then nothing has been read from the caller
   * and another way may be tried; or with nothing, and `onEnd` follows when both ends have closed.
   * It takes longer only while the node is heard from and the line to it is full.
   */
  connect(caller: Socket, way: Way, onEnd: () => void): Promise<CallFailure | undefined>;
  /** After a failure the listener hears nothing. */
  openFlow(way: Way, listener: FlowListener): Promise<Flow | CallFailure>;
}

/** A call that is let in. `onEnd` is called once: when it has ended, or could not be connected. */
export type Admitted = Destination & { readonly onEnd: () => void };

/** Judges a call of another node; `callers` are the nodes that its certificate names. */
export type Admit = (
  call: Call,
  callers: readonly NodeId[],
) => Promise<Admitted | Exclude<CallFailure, "unreachable">>;
