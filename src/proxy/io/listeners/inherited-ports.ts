import { Server, Socket } from "node:net";
import type { Handover } from "../control/held-ports.ts";
import { keyOfPort } from "./bindings.ts";

const handoverTimeoutMs = 5_000;

/** A port that was open before this process was. */
export type InheritedPort = { readonly server: Server; readonly waiting: Socket[] };

/**
 * Takes over the ports that a daemon has held since the last proxy died; none when no daemon
 * started this process. Resolves when there are no more to come.
 */
export async function inheritPorts(): Promise<Map<string, InheritedPort>> {
  const ports = new Map<string, InheritedPort>();
  const { promise, resolve } = Promise.withResolvers<void>();
  const send = process.send?.bind(process);
  if (send === undefined) return ports;
  // Who started this process and has no ports to give may not know the question.
  const timer = setTimeout(resolve, handoverTimeoutMs);
  const onMessage = (message: Handover, handle: unknown) => {
    if (message.kind === "done") {
      send("taken");
      resolve();
    } else if (message.kind === "listener" && handle instanceof Server) {
      const waiting: Socket[] = [];
      handle.on("connection", (socket) => waiting.push(socket));
      ports.set(keyOfPort(message), { server: handle, waiting });
    } else if (message.kind === "connection" && handle instanceof Socket) {
      ports.get(keyOfPort(message))?.waiting.push(handle);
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
