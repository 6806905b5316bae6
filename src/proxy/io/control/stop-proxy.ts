// Stops a proxy process. Every release understands this request.

import { timeoutSignal } from "../../../lib/io/system.ts";
import type { ControlConnection } from "./control-connection.ts";

const stopTimeoutMs = 10_000;

/** Asks a proxy to stop, and waits until it has released its ports and closed the connection. */
export async function stopProxy(
  connection: ControlConnection,
  signal = timeoutSignal(stopTimeoutMs),
): Promise<void> {
  await connection.request({ kind: "stop" }, { signal });
  await connection.closed;
}
