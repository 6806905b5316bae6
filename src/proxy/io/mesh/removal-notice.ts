import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import { z } from "zod";
import { type NodeId, nodeId } from "../../../lib/index.ts";
import { noticeMaxBytes, tunnelTimeoutMs } from "../limits.ts";
import { connectNode, type NodeAddress, type TlsIdentity } from "./data-path.ts";

/**
 * The name, in the TLS handshake, of what proxies tell each other of removed nodes: a proxy whose
 * daemon does not run has nobody else to hear it from. The teller sends the list as JSON and ends
 * its side; one octet confirms it.
 */
export const noticeProtocol = "skein-removed/1";

const noticeSchema = z.object({
  removedNodes: z.array(z.string().min(1).max(128).transform(nodeId)),
});

const confirmation = Uint8Array.of(0);

/** Rejects when the node does not confirm it. */
export async function tellRemovals(
  node: NodeAddress,
  removedNodes: readonly NodeId[],
  identity: TlsIdentity,
): Promise<void> {
  const greet = async (socket: TLSSocket) => {
    socket.end(JSON.stringify({ removedNodes }));
    const answer = await readToEnd(socket, confirmation.length);
    if (!answer.equals(confirmation)) throw new Error("The node does not take the notice.");
  };
  await connectNode(node, identity, { protocols: [noticeProtocol], greet });
}

/** What another node tells; rejects when it is no notice. Confirmed by {@link confirmRemovals}. */
export async function hearRemovals(socket: TLSSocket): Promise<readonly NodeId[]> {
  const text = (await readToEnd(socket, noticeMaxBytes)).toString("utf8");
  return noticeSchema.parse(JSON.parse(text)).removedNodes;
}

export function confirmRemovals(socket: TLSSocket): void {
  socket.end(confirmation);
}

/** All that comes until the other side ends; rejects when that is too much or takes too long. */
async function readToEnd(socket: Socket, maxBytes: number): Promise<Buffer> {
  const { promise, resolve, reject } = Promise.withResolvers<Buffer>();
  const chunks: Buffer[] = [];
  let length = 0;
  const fail = () => reject(new Error("The other side broke off, or said too much."));
  const timer = setTimeout(fail, tunnelTimeoutMs);
  socket.on("data", (chunk: Buffer) => {
    chunks.push(chunk);
    length += chunk.length;
    if (length > maxBytes) fail();
  });
  socket.once("end", () => resolve(Buffer.concat(chunks)));
  socket.once("close", fail);
  return await promise.finally(() => clearTimeout(timer));
}
