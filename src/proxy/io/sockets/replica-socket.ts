import { Socket } from "node:net";

type Written = (error?: Error | null) => void;

/**
 * A connection to a program that may answer and close while it is still being sent to, as many do
 * that refuse an upload. From then on writing fails, and Node would close the socket with the
 * answer unread. Here only reading finds the end; what could not be written is dropped.
 */
export class ReplicaSocket extends Socket {
  #hasFailed = false;

  /** Then the end that reading finds may be a reset, of which the kernel tells only once. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  override _write(chunk: unknown, encoding: BufferEncoding, written: Written): void {
    super._write(chunk, encoding, (error) => this.#onWritten(error, written));
  }

  override _writev(
    chunks: { readonly chunk: unknown; readonly encoding: BufferEncoding }[],
    written: Written,
  ): void {
    super._writev?.([...chunks], (error) => this.#onWritten(error, written));
  }

  #onWritten(error: Error | null | undefined, written: Written): void {
    if (!error || this.readableEnded) {
      written(error);
      return;
    }
    if (!this.#hasFailed) {
      this.#hasFailed = true;
      // Else it would count as half closed, and swallow whatever is sent.
      this.once("end", () => this.destroy());
    }
    written();
  }
}
