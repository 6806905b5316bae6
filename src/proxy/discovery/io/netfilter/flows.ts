// Tracks UDP flows, so that each client socket keeps talking to the same task.

import type { Flow, FlowListener } from "../carrier.ts";
import type { Datagram } from "../doors.ts";
import { ignore } from "../listen.ts";

/** The least recently used flow is evicted beyond this. Many clients use a new port per request. */
const flowsMax = 4_096;
const idleMs = 60_000;
/** Total buffer for flows that are still opening. */
const waitingMaxBytes = 4 << 20;
/** Memory overhead of a buffered datagram. */
const datagramBytes = 256;
const answersMaxBytes = 1 << 20;

/** An open flow. `isCurrent` turns false once its task should no longer receive it. */
export type OpenFlow = { readonly flow: Flow; readonly isCurrent: () => boolean };
type Opener = (listener: FlowListener) => Promise<OpenFlow | undefined>;
type Known = { open?: OpenFlow; readonly waiting: Buffer[]; isUsed: boolean; usedAtMs: number };

/** Forwards each client socket's datagrams to one task, and the replies back. */
export class Flows implements Disposable {
  /** In LRU order: the most recently used flow is last. */
  readonly #flows = new Map<string, Known>();
  #waitingBytes = 0;

  /** Forwards a datagram. `listenerKey` identifies the socket that received it. */
  pass(door: string, datagram: Datagram, open: Opener): void {
    const { message, from } = datagram;
    const key = `${door} ${from.address} ${from.port}`;
    const found = this.#flows.get(key);
    if (found?.open === undefined && this.#waitingBytes > waitingMaxBytes) return;
    const known = found ?? { waiting: [], isUsed: true, usedAtMs: 0 };
    this.#flows.delete(key);
    this.#flows.set(key, known);
    known.isUsed = true;
    if (known.open !== undefined) {
      known.open.flow.send(message);
      return;
    }
    known.waiting.push(message);
    this.#waitingBytes += datagramBytes + message.length;
    if (found === undefined) void this.#open(key, known, datagram, open);
  }

  /** Closes idle and stale flows. The client's next datagram opens a new one. */
  sweep(nowMs: number): void {
    for (const [key, known] of this.#flows) {
      if (known.isUsed) known.usedAtMs = nowMs;
      known.isUsed = false;
      if (nowMs - known.usedAtMs > idleMs || known.open?.isCurrent() === false)
        this.#end(key, known);
    }
  }

  [Symbol.dispose](): void {
    for (const [key, known] of this.#flows) this.#end(key, known);
  }

  async #open(key: string, known: Known, { socket, from }: Datagram, open: Opener): Promise<void> {
    const [oldest] = this.#flows;
    if (this.#flows.size > flowsMax && oldest !== undefined) this.#end(...oldest);
    const onDatagram = (answer: Uint8Array) => {
      known.isUsed = true;
      try {
        // Copy it, since sending is asynchronous and the transport owns the buffer.
        if (socket.getSendQueueSize() < answersMaxBytes)
          socket.send(Buffer.from(answer), from.port, from.address, ignore);
      } catch {
        // The listener has been closed.
        this.#end(key, known);
      }
    };
    const opened = await open({ onDatagram, onClose: () => this.#forget(key, known) });
    for (const message of known.waiting.splice(0)) {
      this.#waitingBytes -= datagramBytes + message.length;
      opened?.flow.send(message);
    }
    if (opened === undefined) this.#forget(key, known);
    else if (this.#flows.get(key) === known) known.open = opened;
    else opened.flow.close();
  }

  #end(key: string, known: Known): void {
    this.#forget(key, known);
    known.open?.flow.close();
  }

  #forget(key: string, known: Known): void {
    if (this.#flows.get(key) === known) this.#flows.delete(key);
  }
}
