import type { ServedConnection } from "./tcp-listener.ts";

/** A connection that reads a header or completes a handshake, and then hands over to a protocol. */
export abstract class DelegatingConnection implements ServedConnection {
  protected delegate: ServedConnection | undefined;
  /** Undefined if the connection limit must not evict it before the handover. */
  protected waitingSinceMs: number | undefined;

  abstract destroy(): void;
  /** Called in place of `checkDeadline` until the handover. */
  protected abstract checkWait(nowMs: number): void;

  get idleSinceMs(): number | undefined {
    return this.delegate ? this.delegate.idleSinceMs : this.waitingSinceMs;
  }

  drain(): void {
    if (this.delegate === undefined) this.destroy();
    else this.delegate.drain();
  }

  drainForShutdown(): void {
    this.delegate?.drainForShutdown();
  }

  checkDeadline(nowMs: number): void {
    if (this.delegate === undefined) this.checkWait(nowMs);
    else this.delegate.checkDeadline(nowMs);
  }
}
