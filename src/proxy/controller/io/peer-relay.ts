// Relays proxy-to-proxy connections through the daemons to nodes that accept no inbound
// connections.

import { connect, type Socket } from "node:net";
import { type Logger, messageOf, type NodeId, raceAbort, toError } from "../../../lib/index.ts";
import { systemClock as clock } from "../../../lib/io/system.ts";
import {
  type DuplexProtocol,
  openDuplex,
  type PeerNetwork,
  type PeerStream,
  serveDuplex,
} from "../../../transport/index.ts";
import { listenOnNodeSocket } from "./node-socket.ts";

export const peerRelayProtocol: DuplexProtocol = {
  id: "/skein/detour/1",
  openTimeoutMs: 3_000,
  isBulk: true,
};
/** Maximum concurrent relayed connections. Further ones are closed immediately. */
const maxRelays = 512;

type PeerRelayOptions = {
  readonly network: PeerNetwork;
  /** The unix socket on which the local proxy requests relays. */
  readonly socketPath: string;
  /** This node's cluster port. */
  readonly clusterPort: { readonly host: string; readonly port: number };
  readonly logger: Logger;
};

/**
 * Serves relays, each on a bulk connection that the outbound-only node dials on request. The proxy
 * writes the bytes meant for that node's cluster port, where the remote daemon delivers them. TLS is
 * end to end between the proxies.
 */
export async function startPeerRelay(options: PeerRelayOptions): Promise<AsyncDisposable> {
  const { network, socketPath, clusterPort, logger } = options;
  const closing = new AbortController();
  const { signal } = closing;
  const sockets = new Set<Socket>();
  const track = (socket: Socket) => {
    sockets.add(socket);
    socket.on("error", () => undefined);
    socket.once("close", () => sockets.delete(socket));
  };

  serveDuplex({ network, clock }, peerRelayProtocol, async (stream) => {
    if (sockets.size >= maxRelays)
      throw new Error(
        "This node has reached its limit of relayed connections. To find the broken direct link, run: skein doctor",
      );
    const socket = connect({ ...clusterPort, allowHalfOpen: true, noDelay: true });
    track(socket);
    await pipeBoth(socket, stream, signal);
  });

  async function serve(node: NodeId, socket: Socket): Promise<void> {
    track(socket);
    // Dialing would fail: only the remote node can open the connection.
    if (sockets.size > maxRelays || !network.connected.get().has(node)) {
      socket.destroy();
      return;
    }
    try {
      const stream = await openDuplex({ network, clock }, peerRelayProtocol, node, { signal });
      await pipeBoth(socket, stream, signal);
    } catch (error) {
      logger.debug({ peer: node, error: messageOf(error) }, "failed to open relay stream");
      socket.destroy();
    }
  }

  const server = await listenOnNodeSocket(socketPath, serve);
  return {
    [Symbol.asyncDispose]: async () => {
      closing.abort(new Error("this node is stopping"));
      for (const socket of sockets) socket.destroy();
      await server[Symbol.asyncDispose]();
    },
  };
}

/** Pipes both directions, each with its own half-close and backpressure. Never rejects. */
async function pipeBoth(socket: Socket, stream: PeerStream, closing: AbortSignal): Promise<void> {
  const closed = new AbortController();
  socket.once("close", () => closed.abort(new Error("the connection was closed")));
  const signal = AbortSignal.any([closing, closed.signal]);
  try {
    await Promise.all([pipeToStream(socket, stream, signal), pipeToSocket(stream, socket, signal)]);
  } catch (error) {
    socket.destroy();
    stream.abort(toError(error));
  }
}

async function pipeToStream(
  socket: Socket,
  stream: PeerStream,
  signal: AbortSignal,
): Promise<void> {
  for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
    await stream.send(chunk as Buffer, { signal });
  }
  await stream.close();
}

async function pipeToSocket(
  stream: PeerStream,
  socket: Socket,
  signal: AbortSignal,
): Promise<void> {
  const abort = () => stream.abort(new Error("the connection was closed"));
  signal.addEventListener("abort", abort, { once: true });
  try {
    for await (const frame of stream.frames()) {
      if (!socket.write(frame)) await waitForDrain(socket, signal);
    }
    socket.end();
  } finally {
    signal.removeEventListener("abort", abort);
  }
}

async function waitForDrain(socket: Socket, signal: AbortSignal): Promise<void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  socket.once("drain", resolve);
  await raceAbort(promise, signal).finally(() => socket.off("drain", resolve));
}
