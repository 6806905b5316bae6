// Relays proxy-to-proxy connections through the daemons to nodes that accept no inbound
// connections.

import { rm } from "node:fs/promises";
import { connect, createServer, type Socket } from "node:net";
import { type Logger, messageOf, type NodeId, nodeId, raceAbort } from "../../../lib/index.ts";
import { listenPrivately } from "../../../lib/io/private-socket.ts";
import { systemClock as clock } from "../../../lib/io/system.ts";
import {
  type DuplexProtocol,
  openDuplex,
  type PeerNetwork,
  type PeerStream,
  serveDuplex,
} from "../../../transport/index.ts";

export const peerRelayProtocol: DuplexProtocol = { id: "/skein/detour/1", openTimeoutMs: 3_000 };
/** Maximum concurrent relayed connections. Further ones are closed immediately. */
const maxRelays = 512;
/** Size and time limits for the first line, which holds the node id. */
const maxLineBytes = 160;
const lineTimeoutMs = 2_000;

type PeerRelayOptions = {
  readonly network: PeerNetwork;
  /** The unix socket on which the local proxy requests relays. */
  readonly socketPath: string;
  /** This node's cluster port. */
  readonly clusterPort: { readonly host: string; readonly port: number };
  readonly logger: Logger;
};

/**
 * Serves relays over the peer connection that a dial-out-only node opened itself. The proxy writes
 * the node id and a line feed, then the bytes meant for that node's cluster port, where the remote
 * daemon delivers them. TLS is end to end between the proxies.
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

  async function serve(socket: Socket): Promise<void> {
    const node = await readNodeId(socket);
    // Dialing would fail: only the remote node can open the connection.
    if (node === undefined || !network.connected.get().has(node)) {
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

  await rm(socketPath, { force: true });
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    track(socket);
    if (sockets.size > maxRelays) socket.destroy();
    else void serve(socket);
  });
  await listenPrivately(server, socketPath);
  return {
    [Symbol.asyncDispose]: async () => {
      closing.abort(new Error("this node is stopping"));
      for (const socket of sockets) socket.destroy();
      const { promise, resolve } = Promise.withResolvers<void>();
      server.close(() => resolve());
      await promise;
    },
  };
}

/** Reads the node id from the first line and leaves the rest unread. Undefined on timeout. */
async function readNodeId(socket: Socket): Promise<NodeId | undefined> {
  const { promise, resolve } = Promise.withResolvers<NodeId | undefined>();
  let bytes = Buffer.alloc(0);
  const onData = (chunk: Buffer) => {
    bytes = Buffer.concat([bytes, chunk]);
    const end = bytes.indexOf(0x0a);
    if (end < 0 && bytes.length <= maxLineBytes) return;
    socket.pause();
    if (end >= 0 && end + 1 < bytes.length) socket.unshift(bytes.subarray(end + 1));
    resolve(end < 0 ? undefined : nodeId(bytes.toString("utf8", 0, end)));
  };
  const giveUp = () => resolve(undefined);
  const timer = setTimeout(giveUp, lineTimeoutMs);
  socket.on("data", onData);
  socket.once("close", giveUp);
  return await promise.finally(() => {
    clearTimeout(timer);
    socket.off("data", onData);
    socket.off("close", giveUp);
  });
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
    stream.abort(error instanceof Error ? error : new Error(messageOf(error)));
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
