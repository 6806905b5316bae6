// Receives the listeners and connections that the daemon held while no proxy was running.

import { Server, Socket } from "node:net";
import { formatPortKey } from "../../table/indexed-table.ts";
import type { Handover } from "../control/held-ports.ts";

const handoverTimeoutMs = 5_000;

/** A listener that predates this process, with the connections waiting on it. */
export type InheritedPort = { readonly server: Server; readonly waiting: Socket[] };

/**
 * Resolves once the handover is complete. The result is empty if no daemon started this process.
 */
export async function inheritPorts(): Promise<Map<string, InheritedPort>> {
  const ports = new Map<string, InheritedPort>();
  const { promise, resolve } = Promise.withResolvers<void>();
  if (process.send === undefined) return ports;
  // The daemon disconnects if this process is slow to start, which then binds the ports itself.
  const send = (message: string) =>
    process.send?.(message, (error: Error | null) => {
      if (error) resolve();
    });
  // A parent with no ports to hand over may not implement this exchange.
  const timer = setTimeout(resolve, handoverTimeoutMs);
  const onMessage = (message: Handover, handle: unknown) => {
    if (message.kind === "done") {
      send("taken");
      resolve();
    } else if (message.kind === "listener" && handle instanceof Server) {
      const waiting: Socket[] = [];
      handle.on("connection", (socket) => waiting.push(socket));
      ports.set(formatPortKey(message), { server: handle, waiting });
    } else if (message.kind === "connection" && handle instanceof Socket) {
      ports.get(formatPortKey(message))?.waiting.push(handle);
    }
  };
  process.on("message", onMessage);
  process.once("disconnect", resolve);
  send("ready");
  await promise;
  clearTimeout(timer);
  process.off("message", onMessage);
  process.off("disconnect", resolve);
  if (process.connected) process.disconnect?.();
  return ports;
}
