import type { Socket } from "node:net";
import { LentWriter, readLent } from "../sockets/direct-io.ts";
import { ReplicaSocket } from "../sockets/replica-socket.ts";

/** How connections with callers and tasks end. What was cut short must never look complete. */

export function reset(socket: Socket): void {
  if (socket.destroyed) return;
  // While libuv sends the end it refuses a reset, and Node then never closes the socket.
  const isEnding = socket.writableEnded && !socket.writableFinished && socket.writableLength === 0;
  if (isEnding) socket.once("finish", () => reset(socket));
  else socket.resetAndDestroy();
}

type Endings = {
  /** The program has said all. */
  readonly onEnd: () => void;
  /** Always, and never at once. In order means after the end of both directions. */
  readonly onClose: (isInOrder: boolean) => void;
};

export function watchEndings(socket: Socket, { onEnd, onClose }: Endings): void {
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
  // A caller that has come by one of the proxy's other ports was read from the start.
  if (socket.readableEnded) end();
  else socket.on("end", end);
  socket.on("close", () => onClose(hasEnded && socket.writableFinished));
}

/** Joins two programs of this machine. `onClosed` follows when both sockets have closed. */
export function splice(one: Socket, other: Socket, onClosed: () => void): void {
  let open = 2;
  const pump = (from: Socket, to: Socket) => {
    const writer = new LentWriter(to);
    const readOn = () => from.resume();
    readLent(from, (bytes) => {
      if (!writer.write(bytes, readOn)) from.pause();
    });
    watchEndings(from, {
      onEnd: () => to.end(),
      onClose: (isInOrder) => {
        if (!isInOrder) reset(to);
        open -= 1;
        if (open === 0) onClosed();
      },
    });
  };
  pump(one, other);
  pump(other, one);
}
