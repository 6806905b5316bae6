import type { Socket } from "node:net";
import { lastSilenceMs } from "../limits.ts";
import { afterSilence } from "./direct-io.ts";

/** Closes a connection at its first silence, for protocols whose end the proxy cannot detect. */
export function endWhenSilent(socket: Socket): void {
  afterSilence(socket, lastSilenceMs, () => socket.destroy());
}
