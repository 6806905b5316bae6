// The server side of the data path: connects a peer's tunnel to a local replica.

import type { Socket } from "node:net";
import type { TaskId } from "../../../lib/index.ts";
import {
  decodePreamble,
  type Preamble,
  preambleMaxBytes,
  tunnelStatus,
} from "../../tunnel-preamble.ts";
import { classifyTimeoutMs } from "../limits.ts";
import { linger } from "../sockets/linger.ts";
import { setPeerTimeout } from "../sockets/peer-timeout.ts";
import { relay } from "../sockets/relay.ts";
import { relayTo } from "../tcp-relay.ts";
import type { FoundEndpoint } from "../upstream/find-endpoint.ts";
import type { LocalUsage } from "../upstream/local-usage.ts";
import { connectToTask } from "./task-connector.ts";

/** The endpoints that this node offers to other proxies. */
export type TunnelTargets = {
  readonly findLocal: (
    task: TaskId,
    target: number,
  ) => { readonly address: string; readonly port: number } | undefined;
  /** Connects to a replica that can replace the requested one. */
  readonly findFallback: (requested: Preamble) => Promise<FoundEndpoint | undefined>;
  readonly usage: LocalUsage;
};

/**
 * Reads an authorized peer's preamble and relays to the endpoint. A proxy whose daemon is down may
 * request a task that was replaced, and gets a current one. Resolves on close and never rejects.
 */
export async function serveTunnel(
  socket: Socket,
  targets: TunnelTargets,
  onConnected: (upstream: Socket) => void,
): Promise<void> {
  const requested = await readPreamble(socket);
  if (requested === undefined) {
    socket.destroy();
    return;
  }
  const status = await serveTask(socket, requested, targets, onConnected);
  if (status === tunnelStatus.ok) return;
  const fallback = await targets.findFallback(requested);
  if (fallback === undefined) {
    endWithStatus(socket, status);
    return;
  }
  onConnected(fallback.socket);
  socket.write(Uint8Array.of(tunnelStatus.ok));
  await relayTo(fallback, socket);
}

/** Resolves when the tunnel closes, or immediately with the status that prevented it. */
async function serveTask(
  socket: Socket,
  { taskId, target, client }: Preamble,
  { findLocal, usage }: TunnelTargets,
  onConnected: (upstream: Socket) => void,
): Promise<number> {
  const local = findLocal(taskId, target);
  if (local === undefined) return tunnelStatus.unknownEndpoint;
  usage.begin(taskId);
  try {
    const { address, port } = local;
    const upstream = await connectToTask({ address, port, client }).catch(() => undefined);
    if (upstream === undefined) return tunnelStatus.connectFailed;
    onConnected(upstream);
    socket.write(Uint8Array.of(tunnelStatus.ok));
    await relay(socket, upstream, { passesResets: true });
    return tunnelStatus.ok;
  } finally {
    usage.end(taskId);
  }
}

function endWithStatus(socket: Socket, status: number): void {
  socket.end(Uint8Array.of(status));
  linger(socket);
}

/** Resolves with undefined on malformed input or timeout. */
function readPreamble(socket: Socket): Promise<Preamble | undefined> {
  const { promise, resolve } = Promise.withResolvers<Preamble | undefined>();
  let bytes = Buffer.alloc(0);
  const timer = setPeerTimeout(() => resolve(undefined), classifyTimeoutMs);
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
