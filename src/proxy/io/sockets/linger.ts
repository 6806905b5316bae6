import type { Socket } from "node:net";
import { relayLingerTimeoutMs, slowReaderTimeoutMs } from "../limits.ts";
import { afterSilence } from "./direct-io.ts";

/**
 * Closes a connection when all has been sent, and a moment later if its client has not ended
 * either: closing while it still sends would reset the connection, and destroy what it has not
 * read yet. The moment is short, for what comes now is lost, and the client has to learn that.
 */
export function linger(socket: Socket): void {
  afterSilence(socket, slowReaderTimeoutMs, () => socket.destroy());
  socket.end(() => {
    const timer = setTimeout(() => socket.destroy(), relayLingerTimeoutMs);
    socket.once("close", () => clearTimeout(timer));
  });
  socket.resume();
}
