import type { Socket } from "node:net";
import type { TLSSocket } from "node:tls";
import type { FrameReader } from "../../call-frames.ts";
import { LentWriter, readBeneath, readLent } from "../sockets/direct-io.ts";
import { Room } from "../sockets/room.ts";
import { turn } from "../sockets/turn.ts";
import { WaitingRead } from "../sockets/waiting-read.ts";
import { keyBytes, loadSodium } from "./cipher.ts";
import { sealedCallsProtocol } from "./data-path.ts";
import { Records } from "./records.ts";

type LineOptions = {
  readonly hasDialled: boolean;
  readonly reader: Pick<FrameReader, "read">;
  /** It has ended, or has brought something wrong. */
  readonly onOver: () => void;
};

/** Larger than a record, so that few have to be put together. */
const incoming = Room.of(262_144);

/** Loading it takes some 25 ms, which a first call has better use for. */
const readsBeforeSodium = 100;

/** The octets of a link: within TLS at first, then in records whose keys that session exports. */
export class Line {
  readonly #secure: TLSSocket;
  readonly #options: LineOptions;
  readonly #waitingRead = new WaitingRead(turn.lateReads, { onWaited: (lent) => this.#open(lent) });
  #socket: Socket;
  #sealed: { readonly records: Records; readonly writer: LentWriter } | undefined;
  #reads = 0;
  #hasGreeted = false;
  #isWritable = true;

  constructor(secure: TLSSocket, options: LineOptions) {
    this.#secure = secure;
    this.#socket = secure;
    this.#options = options;
    readLent(secure, (chunk) => this.#onRead(chunk));
    for (const event of ["end", "close"]) secure.once(event, this.#onEnd);
  }

  /** Goes up whenever something arrives. */
  get reads(): number {
    return this.#reads;
  }

  get isWritable(): boolean {
    return this.#isWritable;
  }

  /**
   * The other end has greeted: what follows, and what this end writes after its own greeting, is in
   * records, if both know them. More of TLS would not open, and end the line.
   */
  leaveTls(): void {
    const secure = this.#secure;
    if (this.#sealed !== undefined || secure.destroyed) return;
    if (secure.alpnProtocol !== sealedCallsProtocol) return;
    const { hasDialled, onOver } = this.#options;
    const keyOf = (isDialler: boolean) =>
      secure.exportKeyingMaterial(
        keyBytes,
        `EXPORTER-${sealedCallsProtocol}`,
        Buffer.from(isDialler ? "dialler" : "answerer"),
      );
    const records = new Records({ sending: keyOf(hasDialled), receiving: keyOf(!hasDialled) });
    const plain = readBeneath(secure, incoming.bytes, (length) =>
      this.#onRead(incoming.first(length)),
    );
    if (plain === undefined) {
      onOver();
      return;
    }
    this.#socket = plain.once("end", this.#onEnd);
    this.#sealed = { records, writer: new LentWriter(plain) };
  }

  /** True when the kernel has taken them. Else they have to stay as they are until `onSent`. */
  write(bytes: Uint8Array, onSent: (error?: Error | null) => void): boolean {
    if (this.#sealed !== undefined && this.#hasGreeted) {
      return this.#sealed.writer.write(this.#sealed.records.seal(bytes), onSent);
    }
    this.#hasGreeted = true;
    this.#secure.write(bytes, onSent);
    return false;
  }

  end(): void {
    this.#isWritable = false;
    this.#socket.end();
  }

  destroy(): void {
    this.#isWritable = false;
    this.#secure.destroy();
  }

  readonly #onEnd = (): void => {
    this.#waitingRead.deliver();
    this.#options.onOver();
  };

  #onRead(chunk: Uint8Array): void {
    this.#reads += 1;
    // Within TLS none waits: after the greeting, the very next read is of records.
    if (this.#sealed !== undefined) {
      if (this.#reads === readsBeforeSodium) void loadSodium();
      if (this.#waitingRead.keep(chunk)) return;
      this.#waitingRead.deliver();
    }
    this.#open(chunk);
  }

  #open(chunk: Uint8Array): void {
    const { reader, onOver } = this.#options;
    const isInOrder = this.#sealed?.records.open(chunk, reader) ?? reader.read(chunk);
    if (!isInOrder) onOver();
  }
}
