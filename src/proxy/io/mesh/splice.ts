import type { Socket } from "node:net";
import { BorrowedWriter, readBorrowed } from "../sockets/direct-io.ts";
import { ReplicaSocket } from "../sockets/replica-socket.ts";

/**
 * Splices application sockets and propagates how they close: an aborted one must never look
 * complete.
 */

export function resetAppSocket(socket: Socket): void {
  if (socket.destroyed) return;
  // libuv refuses a reset during shutdown, and Node.js would then never close the socket.
  const isEnding = socket.writableEnded && !socket.writableFinished && socket.writableLength === 0;
  if (isEnding) socket.once("finish", () => resetAppSocket(socket));
  else socket.resetAndDestroy();
}

type CloseHandlers = {
  /** The application has sent EOF. */
  readonly onEnd: () => void;
  /** Always called, and asynchronously. A close is graceful if both directions had ended. */
  readonly onClose: (isGraceful: boolean) => void;
};

export function watchSocketClose(socket: Socket, { onEnd, onClose }: CloseHandlers): void {
  if (socket.destroyed) {
    setImmediate(onClose, false);
    return;
  }
  let hasEnded = false;
  const end = () => {
    if (socket instanceof ReplicaSocket && socket.hasFailed) return;
    hasEnded = true;
    onEnd();
  };
  // A socket handed over from another proxy port may already have been read to its end.
  if (socket.readableEnded) end();
  else socket.on("end", end);
  socket.on("close", () => onClose(hasEnded && socket.writableFinished));
}

/** Splices two local sockets. Calls `onClosed` once both have closed. */
export function splice(one: Socket, other: Socket, onClosed: () => void): void {
  let open = 2;
  const pump = (from: Socket, to: Socket) => {
    const writer = new BorrowedWriter(to);
    const resume = () => from.resume();
    readBorrowed(from, (bytes) => {
      if (!writer.write(bytes, resume)) from.pause();
    });
    watchSocketClose(from, {
      onEnd: () => to.end(),
      onClose: (isGraceful) => {
        if (!isGraceful) resetAppSocket(to);
        open -= 1;
        if (open === 0) onClosed();
      },
    });
  };
  pump(one, other);
  pump(other, one);
}
