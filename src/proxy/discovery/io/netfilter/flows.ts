import type { Flow, FlowListener } from "../carrier.ts";
import type { Datagram } from "../doors.ts";
import { ignore } from "../listen.ts";

/** Beyond it the one that has been silent longest ends: many callers take a new port for each question. */
const flowsMax = 4_096;
const idleMs = 60_000;
/** Of all flows that are being opened. */
const waitingMaxBytes = 4 << 20;
/** What a datagram costs besides its bytes. */
const datagramBytes = 256;
const answersMaxBytes = 1 << 20;

/** A flow to some task, for as long as that is where its datagrams belong. */
export type OpenFlow = { readonly flow: Flow; readonly isCurrent: () => boolean };
type Opener = (listener: FlowListener) => Promise<OpenFlow | undefined>;
type Known = { open?: OpenFlow; readonly waiting: Buffer[]; isUsed: boolean; usedAtMs: number };

/** Keeps the datagrams of one socket of a caller with one task, and leads its answers back. */
export class Flows implements Disposable {
  /** The one that was sent to last comes last. */
  readonly #flows = new Map<string, Known>();
  #waitingBytes = 0;

  /** `door` tells apart the sockets at which datagrams arrive. */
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

  /** Ends those that are idle, or belong elsewhere by now: their next datagram opens another. */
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
        // A copy: it is sent later, and its bytes are the carrier's.
        if (socket.getSendQueueSize() < answersMaxBytes)
          socket.send(Buffer.from(answer), from.port, from.address, ignore);
      } catch {
        // Its door has been closed.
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
