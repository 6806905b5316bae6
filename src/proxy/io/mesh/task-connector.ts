// Connects to local tasks from the client's virtual IP, choosing source ports explicitly.

import type { Socket } from "node:net";
import { codeOf } from "../../../lib/index.ts";
import type { TaskDestination } from "../../discovery/index.ts";
import { connectTimeoutMs } from "../limits.ts";
import { connectTcp } from "../sockets/connect-tcp.ts";

/** Above the ephemeral range and the proxy's listener ports. */
const sourcePorts = { first: 62_000, count: 3_536 } as const;
/** The long stride skips a run of ports that a connection pool holds. */
const strides = { normal: 1, afterConflict: 443 } as const;
const conflictsMax = 8;

/**
 * With bind before connect, the kernel picks a port without knowing the destination, and so avoids
 * every port used in the last minute. About 470 connections per second would exhaust them.
 */
export class TaskConnector {
  #cursor = 0;

  /** Returns undefined if the task does not accept in time. */
  async connect({ address: host, port, from }: TaskDestination): Promise<Socket | undefined> {
    for (let conflicts = 0; conflicts <= conflictsMax; conflicts++) {
      const source =
        from === undefined
          ? undefined
          : { localAddress: from, localPort: this.#nextPort(conflicts) };
      try {
        return await connectTcp({ host, port, timeoutMs: connectTimeoutMs, source });
      } catch (error) {
        const code = codeOf(error);
        if (code !== "EADDRINUSE" && code !== "EADDRNOTAVAIL") break;
      }
    }
    return undefined;
  }

  #nextPort(conflicts: number): number {
    if (conflicts === conflictsMax) return 0;
    this.#cursor += conflicts === 0 ? strides.normal : strides.afterConflict;
    this.#cursor %= sourcePorts.count;
    return sourcePorts.first + this.#cursor;
  }
}
