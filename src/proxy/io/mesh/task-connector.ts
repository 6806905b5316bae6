import type { Socket } from "node:net";
import { codeOf } from "../../../lib/index.ts";
import type { Destination } from "../../discovery/index.ts";
import { connectTimeoutMs } from "../limits.ts";
import { connectTcp } from "../sockets/connect-tcp.ts";

/** Above those that the kernel hands out, and those of the proxy's listeners. */
const sourcePorts = { first: 62_000, count: 3_536 } as const;
/** The long one leads past a row of ports that a pool holds. */
const strides = { usual: 1, afterClash: 443 } as const;
const clashesMax = 8;

/**
 * Connects to tasks of this machine from their callers' addresses, with source ports of its own
 * choice. Asked for any port, the kernel would choose before it knows the destination, and so none
 * that was used in the last minute: some 470 connections a second would use up the machine's.
 */
export class TaskConnector {
  #turn = 0;

  /** Undefined when the task takes no connection in time. */
  async connect({ address: host, port, from }: Destination): Promise<Socket | undefined> {
    for (let clashes = 0; clashes <= clashesMax; clashes++) {
      const source =
        from === undefined ? undefined : { localAddress: from, localPort: this.#nextPort(clashes) };
      try {
        return await connectTcp({ host, port, timeoutMs: connectTimeoutMs, source });
      } catch (error) {
        const code = codeOf(error);
        if (code !== "EADDRINUSE" && code !== "EADDRNOTAVAIL") break;
      }
    }
    return undefined;
  }

  #nextPort(clashes: number): number {
    if (clashes === clashesMax) return 0;
    this.#turn += clashes === 0 ? strides.usual : strides.afterClash;
    this.#turn %= sourcePorts.count;
    return sourcePorts.first + this.#turn;
  }
}
