import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { z } from "zod";
import { type NodeId, nodeId } from "../../../lib/index.ts";
import { noticeMaxBytes, tunnelTimeoutMs } from "../limits.ts";
import { setPeerTimeout } from "../sockets/peer-timeout.ts";
import { connectNode, type NodeAddress, type TlsIdentity } from "./data-path.ts";

/**
 * The protocol by which proxies report removed nodes to a proxy whose daemon is down. The sender
 * writes the list as JSON and half-closes, and the receiver confirms with one byte.
 */
export const removalNoticeProtocol = "skein-removed/1";

const noticeSchema = z.object({
  removedNodes: z.array(z.string().min(1).max(128).transform(nodeId)),
});

const confirmation = Uint8Array.of(0);

/** Rejects unless the node confirms the notice. */
export async function sendRemovalNotice(
  node: NodeAddress,
  removedNodes: readonly NodeId[],
  identity: TlsIdentity,
): Promise<void> {
  const negotiate = async (socket: TLSSocket) => {
    socket.end(JSON.stringify({ removedNodes }));
    const response = await readToEnd(socket, confirmation.length);
    if (!response.equals(confirmation))
      throw new Error("The node did not confirm the removal notice.");
  };
  await connectNode(node, identity, { protocols: [removalNoticeProtocol], negotiate });
}

/** Reads a notice, and rejects if it is invalid. Confirm it with {@link confirmRemovals}. */
export async function readRemovalNotice(socket: TLSSocket): Promise<readonly NodeId[]> {
  const text = (await readToEnd(socket, noticeMaxBytes)).toString("utf8");
  return noticeSchema.parse(JSON.parse(text)).removedNodes;
}

export function confirmRemovals(socket: TLSSocket): void {
  socket.end(confirmation);
}

/** Reads until EOF. Rejects on too much data or on timeout. */
async function readToEnd(socket: Socket, maxBytes: number): Promise<Buffer> {
  const { promise, resolve, reject } = Promise.withResolvers<Buffer>();
  const chunks: Buffer[] = [];
  let length = 0;
  const fail = () => reject(new Error("The peer disconnected, timed out or sent too much data."));
  const timer = setPeerTimeout(fail, tunnelTimeoutMs);
  socket.on("data", (chunk: Buffer) => {
    chunks.push(chunk);
    length += chunk.length;
    if (length > maxBytes) fail();
  });
  socket.once("end", () => resolve(Buffer.concat(chunks)));
  socket.once("close", fail);
  return await promise.finally(() => clearTimeout(timer));
}
