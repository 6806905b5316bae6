// A Unix socket on which the proxy hands its daemon connections to or from other nodes.

import { rm } from "node:fs/promises";
import { createServer, type Socket } from "node:net";
import { type NodeId, nodeId } from "../../../lib/index.ts";
import { listenPrivately } from "../../../lib/io/private-socket.ts";

/** Size and time limits for the first line, which holds the node id. */
const maxLineBytes = 160;
const lineTimeoutMs = 2_000;

/** Serves connections that begin with a node id and a line feed. `serve` must not reject. */
export async function listenOnNodeSocket(
  path: string,
  serve: (node: NodeId, socket: Socket) => Promise<void>,
): Promise<AsyncDisposable> {
  const sockets = new Set<Socket>();
  const server = createServer({ allowHalfOpen: true }, async (socket) => {
    sockets.add(socket);
    socket.on("error", () => undefined);
    socket.once("close", () => sockets.delete(socket));
    const node = await readNodeId(socket);
    if (node === undefined) socket.destroy();
    else await serve(node, socket);
  });
  await rm(path, { force: true });
  await listenPrivately(server, path);
  return {
    [Symbol.asyncDispose]: async () => {
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => server.close(resolve));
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
