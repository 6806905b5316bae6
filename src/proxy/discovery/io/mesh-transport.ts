// The interface between service discovery, which routes connections, and the mesh, which carries
// them.

import type { Socket } from "node:net";
import type { NodeId } from "../../../lib/index.ts";
import type {
  ConnectionFailure,
  ConnectionRoute,
  ServiceConnection,
  TaskDestination,
} from "../service-connection.ts";

/** A UDP flow between one client socket and one task. */
export interface Flow {
  /** Drops the datagram if the buffer is full. */
  send(datagram: Uint8Array): void;
  close(): void;
}

export type FlowListener = {
  readonly onDatagram: (datagram: Uint8Array) => void;
  /** Called once, whichever side closed the flow. */
  readonly onClose: () => void;
};

/** Carries the bytes of service connections. Routing and policy are decided elsewhere. */
export interface MeshTransport {
  /**
   * Connects a client socket, accepted paused and half-open, to a task. On failure nothing has been
   * read from the client, so another route can be tried. On success it resolves with undefined and
   * calls `onEnd` once both ends have closed. It takes longer than one connect timeout only while
   * the link to a responsive node is congested.
   */
  connect(
    client: Socket,
    route: ConnectionRoute,
    onEnd: () => void,
  ): Promise<ConnectionFailure | undefined>;
  /** The listener is never called after a failure. */
  openFlow(route: ConnectionRoute, listener: FlowListener): Promise<Flow | ConnectionFailure>;
}

/** An authorized connection. `onEnd` is called once, when it closes or fails to connect. */
export type AdmittedConnection = TaskDestination & { readonly onEnd: () => void };

/** Authorizes a connection from a peer whose certificate identifies `peers`. */
export type AdmitConnection = (
  connection: ServiceConnection,
  peers: readonly NodeId[],
) => Promise<AdmittedConnection | Exclude<ConnectionFailure, "unreachable">>;
