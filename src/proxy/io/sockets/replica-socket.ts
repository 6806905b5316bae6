import { Socket } from "node:net";

type WriteCallback = (error?: Error | null) => void;

/**
 * An upstream socket that survives write errors. Servers often respond and close mid-upload, and
 * Node.js would then destroy the socket with the response unread. Here, failed writes are dropped
 * and only reading detects the end.
 */
export class ReplicaSocket extends Socket {
  #hasFailed = false;

  /** Whether a write failed. EOF may then hide a reset, which the kernel reports only once. */
  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  override _write(chunk: unknown, encoding: BufferEncoding, callback: WriteCallback): void {
    super._write(chunk, encoding, (error) => this.#onWritten(error, callback));
  }

  override _writev(
    chunks: { readonly chunk: unknown; readonly encoding: BufferEncoding }[],
    callback: WriteCallback,
  ): void {
    super._writev?.([...chunks], (error) => this.#onWritten(error, callback));
  }

  #onWritten(error: Error | null | undefined, callback: WriteCallback): void {
    if (!error || this.readableEnded) {
      callback(error);
      return;
    }
    if (!this.#hasFailed) {
      this.#hasFailed = true;
      // Otherwise the socket would stay half-open and swallow all writes.
      this.once("end", () => this.destroy());
    }
    callback();
  }
}
