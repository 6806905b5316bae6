// Pipes a client's or task's TCP socket to a mesh stream, with flow control.

import type { Socket } from "node:net";
import { decodeCredit, encodeCredit, type Frame, frameKinds } from "../../call-frames.ts";
import { costOf, firstWindowBytes, ReceiveWindow, type WindowBudget } from "../../call-window.ts";
import { slowReaderTimeoutMs } from "../limits.ts";
import { afterSilence, LentWriter, readLent } from "../sockets/direct-io.ts";
import type { Link, Stream } from "./link.ts";
import { reset, watchEndings } from "./program-socket.ts";

type SocketStreamOptions = {
  readonly socket: Socket;
  readonly budget: WindowBudget;
  /** Called when the socket has closed. */
  readonly onEnd: () => void;
};

export class SocketStream implements Stream {
  readonly #link: Link;
  readonly #id: number;
  readonly #socket: Socket;
  readonly #writer: LentWriter;
  readonly #window: ReceiveWindow;
  #credit = firstWindowBytes;
  #isAwaitingLink = false;
  #hasPeerEnded = false;

  constructor(link: Link, id: number, { socket, budget, onEnd }: SocketStreamOptions) {
    this.#link = link;
    this.#id = id;
    this.#socket = socket;
    this.#writer = new LentWriter(socket);
    this.#window = new ReceiveWindow(budget);
    watchEndings(socket, {
      onEnd: () => link.send(frameKinds.end, id),
      onClose: (isInOrder) => {
        link.detach(id, isInOrder ? undefined : frameKinds.reset);
        this.#window.release();
        onEnd();
      },
    });
    readLent(socket, (chunk) => this.#send(chunk));
  }

  onFrame(frame: Frame): boolean {
    switch (frame.kind) {
      case frameKinds.data:
        if (this.#hasPeerEnded || !this.#window.receive(frame.payload.length)) return false;
        if (this.#writer.write(frame.payload, this.#grantWhenTaken)) this.#grantWhenTaken();
        return true;
      case frameKinds.credit:
        this.#credit += decodeCredit(frame.payload);
        this.#readOn();
        return true;
      case frameKinds.end:
        this.#hasPeerEnded = true;
        this.#socket.end();
        return true;
      default:
        return false;
    }
  }

  onReset(): void {
    const socket = this.#socket;
    // Both directions have ended, so the application can read the rest without the link.
    if (this.#hasPeerEnded && socket.readableEnded) {
      afterSilence(socket, slowReaderTimeoutMs, () => reset(socket));
    } else reset(socket);
  }

  #send(chunk: Uint8Array): void {
    this.#credit -= costOf(chunk.length);
    this.#isAwaitingLink = !this.#link.send(frameKinds.data, this.#id, chunk, this.#onSent);
    if (this.#isAwaitingLink || this.#credit <= 0) this.#socket.pause();
  }

  readonly #onSent = (): void => {
    this.#isAwaitingLink = false;
    this.#readOn();
  };

  #readOn(): void {
    if (!this.#isAwaitingLink && this.#credit > 0 && this.#socket.isPaused()) this.#socket.resume();
  }

  readonly #grantWhenTaken = (): void => {
    if (!this.#window.isGrantDue || this.#socket.writableLength > 0 || this.#socket.destroyed)
      return;
    const credit = this.#window.grant(performance.now());
    this.#link.send(frameKinds.credit, this.#id, encodeCredit(credit));
  };
}
