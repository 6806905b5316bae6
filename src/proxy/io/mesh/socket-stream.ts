// Pipes a client's or task's TCP socket to a mesh stream, with flow control.

import type { Socket } from "node:net";
import {
  frameCost,
  initialWindowBytes,
  ReceiveWindow,
  type WindowBudget,
} from "../../flow-control.ts";
import { decodeCredit, encodeCredit, frameKinds, type MeshFrame } from "../../mesh-frames.ts";
import { slowReaderTimeoutMs } from "../limits.ts";
import { BorrowedWriter, readBorrowed, setIdleTimeout } from "../sockets/direct-io.ts";
import type { MeshLink, MeshStream } from "./link.ts";
import { resetAppSocket, watchSocketClose } from "./splice.ts";

type SocketStreamOptions = {
  readonly socket: Socket;
  readonly budget: WindowBudget;
  /** Called when the socket has closed. */
  readonly onEnd: () => void;
};

export class SocketStream implements MeshStream {
  readonly #link: MeshLink;
  readonly #id: number;
  readonly #socket: Socket;
  readonly #writer: BorrowedWriter;
  readonly #window: ReceiveWindow;
  #credit = initialWindowBytes;
  #isAwaitingLink = false;
  #hasPeerEnded = false;

  constructor(link: MeshLink, id: number, { socket, budget, onEnd }: SocketStreamOptions) {
    this.#link = link;
    this.#id = id;
    this.#socket = socket;
    this.#writer = new BorrowedWriter(socket);
    this.#window = new ReceiveWindow(budget);
    watchSocketClose(socket, {
      onEnd: () => link.send(frameKinds.end, id),
      onClose: (isGraceful) => {
        link.detach(id, isGraceful ? undefined : frameKinds.reset);
        this.#window.release();
        onEnd();
      },
    });
    readBorrowed(socket, (chunk) => this.#send(chunk));
  }

  onFrame(frame: MeshFrame): boolean {
    switch (frame.kind) {
      case frameKinds.data:
        if (this.#hasPeerEnded || !this.#window.receive(frame.payload.length)) return false;
        if (this.#writer.write(frame.payload, this.#grantWhenDrained)) this.#grantWhenDrained();
        return true;
      case frameKinds.credit:
        this.#credit += decodeCredit(frame.payload);
        this.#resumeReading();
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
      setIdleTimeout(socket, slowReaderTimeoutMs, () => resetAppSocket(socket));
    } else resetAppSocket(socket);
  }

  #send(chunk: Uint8Array): void {
    this.#credit -= frameCost(chunk.length);
    this.#isAwaitingLink = !this.#link.send(frameKinds.data, this.#id, chunk, this.#onSent);
    if (this.#isAwaitingLink || this.#credit <= 0) this.#socket.pause();
  }

  readonly #onSent = (): void => {
    this.#isAwaitingLink = false;
    this.#resumeReading();
  };

  #resumeReading(): void {
    if (!this.#isAwaitingLink && this.#credit > 0 && this.#socket.isPaused()) this.#socket.resume();
  }

  readonly #grantWhenDrained = (): void => {
    if (!this.#window.isGrantDue || this.#socket.writableLength > 0 || this.#socket.destroyed)
      return;
    const credit = this.#window.grant(performance.now());
    this.#link.send(frameKinds.credit, this.#id, encodeCredit(credit));
  };
}
