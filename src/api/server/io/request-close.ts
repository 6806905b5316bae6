import type { EventEmitter } from "node:events";
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";

const openRequests = new WeakMap<Socket, Set<() => void>>();

/**
 * Calls `onClose` once, when a request's response or upgraded socket closes. It also watches the
 * socket, because a pipelined response that is still waiting for it never closes.
 */
export function onRequestClose(
  { socket }: IncomingMessage,
  connection: EventEmitter,
  onClose: () => void,
): void {
  if (socket.destroyed) {
    onClose();
    return;
  }
  const open = openRequests.getOrInsertComputed(socket, () => {
    const callbacks = new Set<() => void>();
    socket.once("close", () => {
      for (const callback of callbacks) callback();
    });
    return callbacks;
  });
  const close = () => {
    if (open.delete(close)) onClose();
  };
  open.add(close);
  connection.once("close", close);
}
