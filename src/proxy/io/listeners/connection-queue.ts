// Lets a burst of connections from one source wait for that source's permits. Helm opens a
// connection for each object of a kind at once, and fails if one of them is closed.

import type { Socket } from "node:net";
import { longestTimerMs } from "../../../lib/io/system.ts";
import { HandshakeLimiter, toSourceKey } from "../../handshake-limiter.ts";
import { queuedConnections } from "../limits.ts";

type QueueLimits = { readonly max: number; readonly maxPerSource: number; readonly waitMs: number };

/** Gets the function that releases the permit, which may be called twice. */
type Start = (release: () => void) => void;

export class ConnectionQueue {
  readonly #limits: QueueLimits;
  readonly #running: HandshakeLimiter;
  readonly #queued = new HandshakeLimiter(queuedConnections);
  /** By source, oldest first. Each tries again to start its connection. */
  readonly #waiters = new Map<string, Set<() => void>>();

  constructor(limits: QueueLimits) {
    this.#limits = limits;
    this.#running = new HandshakeLimiter(limits);
  }

  /** Calls `start` when the connection has a permit, or `refuse` if it gets none in time. */
  admit(socket: Socket, start: Start, refuse: () => void): void {
    const { remoteAddress } = socket;
    if (this.#tryStart(remoteAddress, start)) return;
    // At the total limit, the source may hold no permit that it could pass on.
    const leave = this.#running.count < this.#limits.max && this.#queued.acquire(remoteAddress);
    if (!leave) {
      refuse();
      return;
    }
    const source = toSourceKey(remoteAddress);
    const waiters = this.#waiters.getOrInsertComputed(source, () => new Set());
    const giveUp = () => {
      stopWaiting();
      refuse();
    };
    const timer = setTimeout(giveUp, Math.min(this.#limits.waitMs, longestTimerMs));
    const stopWaiting = () => {
      socket.off("close", stopWaiting);
      clearTimeout(timer);
      leave();
      waiters.delete(retry);
      if (waiters.size === 0) this.#waiters.delete(source);
    };
    const retry = () => {
      if (this.#tryStart(remoteAddress, start)) stopWaiting();
    };
    waiters.add(retry);
    socket.once("close", stopWaiting);
  }

  #tryStart(address: string | undefined, start: Start): boolean {
    const release = this.#running.acquire(address);
    if (release === undefined) return false;
    start(() => {
      release();
      const [retryOldest] = this.#waiters.get(toSourceKey(address)) ?? [];
      retryOldest?.();
    });
    return true;
  }
}
