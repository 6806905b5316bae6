import type { Socket } from "node:net";
import { shutdownSilenceMs } from "../limits.ts";
import { setIdleTimeout } from "./direct-io.ts";

/** Closes a connection at its first silence, for protocols whose end the proxy cannot detect. */
export function closeWhenIdle(socket: Socket): void {
  setIdleTimeout(socket, shutdownSilenceMs, () => socket.destroy());
}
