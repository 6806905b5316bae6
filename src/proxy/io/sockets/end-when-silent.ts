import type { Socket } from "node:net";
import { lastSilenceMs } from "../limits.ts";
import { afterSilence } from "./direct-io.ts";

/** Closes a connection of which only its two ends know when it is over, at its first silence. */
export function endWhenSilent(socket: Socket): void {
  afterSilence(socket, lastSilenceMs, () => socket.destroy());
}
