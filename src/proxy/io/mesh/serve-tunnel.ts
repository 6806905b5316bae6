import type { Socket } from "node:net";
import type { TaskId } from "../../../lib/index.ts";
import { decodePreamble, type Preamble, preambleMaxBytes, tunnelStatus } from "../../preamble.ts";
import { classifyTimeoutMs, connectTimeoutMs } from "../limits.ts";
import { connectTcp } from "../sockets/connect-tcp.ts";
import { linger } from "../sockets/linger.ts";
import { relay } from "../sockets/relay.ts";
import { relayTo } from "../tcp-relay.ts";
import type { FoundEndpoint } from "../upstream/find-endpoint.ts";
import type { LocalUsage } from "../upstream/local-usage.ts";

/** What a node has for the proxies of the others. */
export type TunnelTargets = {
  readonly findLocal: (
    task: TaskId,
    target: number,
  ) => { readonly address: string; readonly port: number } | undefined;
  /** Connects a replica that may answer in the place of the wanted one. */
  readonly findStandIn: (wanted: Preamble) => Promise<FoundEndpoint | undefined>;
  readonly usage: LocalUsage;
};

/**
 * The owner's side of the data path: reads the preamble of an authorized peer, connects to the
 * endpoint, and joins the two. The proxy of a node whose daemon is down asks for tasks that were
 * replaced meanwhile; it gets a present one. Resolves when the tunnel has closed; never rejects.
 */
export async function serveTunnel(socket: Socket, targets: TunnelTargets): Promise<void> {
  const wanted = await readPreamble(socket);
  if (wanted === undefined) {
    socket.destroy();
    return;
  }
  const status = await serveTask(socket, wanted, targets);
  if (status === tunnelStatus.ok) return;
  const standIn = await targets.findStandIn(wanted);
  if (standIn === undefined) {
    answer(socket, status);
    return;
  }
  socket.write(Uint8Array.of(tunnelStatus.ok));
  await relayTo(standIn, socket);
}

/** Resolves when the tunnel has closed, or at once with the reason why there is none. */
async function serveTask(
  socket: Socket,
  { taskId, target }: Preamble,
  { findLocal, usage }: TunnelTargets,
): Promise<number> {
  const local = findLocal(taskId, target);
  if (local === undefined) return tunnelStatus.unknownEndpoint;
  usage.begin(taskId);
  try {
    const { address: host, port } = local;
    const upstream = await connectTcp({ host, port, timeoutMs: connectTimeoutMs }).catch(
      () => undefined,
    );
    if (upstream === undefined) return tunnelStatus.connectFailed;
    socket.write(Uint8Array.of(tunnelStatus.ok));
    await relay(socket, upstream);
    return tunnelStatus.ok;
  } finally {
    usage.end(taskId);
  }
}

function answer(socket: Socket, status: number): void {
  socket.end(Uint8Array.of(status));
  linger(socket);
}

/** Undefined when what comes is no preamble, or nothing comes in time. */
function readPreamble(socket: Socket): Promise<Preamble | undefined> {
  const { promise, resolve } = Promise.withResolvers<Preamble | undefined>();
  let bytes = Buffer.alloc(0);
  const timer = setTimeout(() => resolve(undefined), classifyTimeoutMs);
  const onData = (chunk: Buffer) => {
    if (bytes.length + chunk.length > preambleMaxBytes) {
      resolve(undefined);
      return;
    }
    bytes = Buffer.concat([bytes, chunk]);
    const preamble = decodePreamble(bytes);
    if (preamble.kind === "preamble") resolve(preamble);
    else if (preamble.kind === "malformed") resolve(undefined);
  };
  const onClose = () => resolve(undefined);
  socket.on("data", onData);
  socket.once("end", onClose);
  socket.once("close", onClose);
  socket.resume();
  return promise.finally(() => {
    clearTimeout(timer);
    socket.off("data", onData);
    socket.off("end", onClose);
    socket.off("close", onClose);
    socket.pause();
  });
}
