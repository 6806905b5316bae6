// The real terminal: raw mode, the alternate screen, and flow control for frames.

import { PassThrough, type Readable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import type { Size, TerminalCapabilities } from "../frame-renderer.ts";
import { type Input, KeyReader } from "../key-reader.ts";
import type { Display } from "../run.ts";
import { startTtyWatchdog } from "./tty-watchdog.ts";

/** Alternate screen, hidden cursor, no wrapping, bracketed paste. The mouse is not captured. */
const enterSequence = "\x1b[?1049h\x1b[?25l\x1b[?7l\x1b[?2004h";
const exitSequence = "\x1b[?2026l\x1b[0m\x1b[?2004l\x1b[?7h\x1b[?25h\x1b[?1049l";
/** A device status request, which the terminal answers after it has processed earlier output. */
const statusRequest = "\x1b[5n";

/** Limits unacknowledged frames, since SSH buffers megabytes before a write blocks. */
const maxInFlight = 2;
/** An acknowledgement that takes longer is considered lost. */
const ackTimeoutMs = 10_000;
/** How long to wait after ESC for the rest of a sequence. */
const escapeMs = 50;
const endingSignals = ["SIGTERM", "SIGHUP", "SIGQUIT"] as const;

export function detectCapabilities(environment: NodeJS.ProcessEnv): TerminalCapabilities {
  const locale = environment["LC_ALL"] || environment["LC_CTYPE"] || environment["LANG"] || "";
  return { hasColour: !environment["NO_COLOR"], hasUnicode: /utf-?8/i.test(locale) };
}

/** Owns the process's terminal until {@link close} or process exit. */
export class Tty implements Display {
  readonly capabilities: TerminalCapabilities = detectCapabilities(process.env);
  /** The termination signal, once one has arrived. */
  endedBy: NodeJS.Signals | undefined;
  readonly #ended = new AbortController();
  readonly ended: AbortSignal = this.#ended.signal;
  readonly #keys = new KeyReader();
  readonly #decoder = new StringDecoder("utf8");
  readonly #dismissWatchdog = startTtyWatchdog(exitSequence);
  readonly #listening = new DisposableStack();
  #listener: Parameters<Display["listen"]>[0] | undefined;
  #isAcquired = false;
  #escapeTimer: NodeJS.Timeout | undefined;
  /** Receives the input while a shell has the terminal. */
  #borrower: PassThrough | undefined;
  #sendsAcks = false;
  #inFlight = 0;
  #requestedAtMs = 0;
  #onAcked: (() => void) | undefined;

  constructor() {
    const on = (emitter: NodeJS.EventEmitter, event: string, listener: (data: Buffer) => void) => {
      emitter.prependListener(event, listener);
      this.#listening.defer(() => emitter.off(event, listener));
    };
    for (const name of endingSignals) on(process, name, () => this.#end(name));
    // Runs before Node prints a crash, which would be lost on the alternate screen.
    for (const event of ["uncaughtExceptionMonitor", "exit"])
      on(process, event, () => this.#restore());
    on(process, "SIGCONT", () => this.#isAcquired && this.#acquire());
    on(process.stdout, "resize", () => this.#listener?.onLost());
    for (const event of ["end", "error"]) on(process.stdin, event, () => this.#end("SIGHUP"));
    on(process.stdin, "data", (bytes) => this.#read(bytes));
    this.#acquire();
  }

  size(): Size {
    // A terminal whose size was never set reports 0.
    return { columns: process.stdout.columns || 80, rows: process.stdout.rows || 24 };
  }

  listen(listener: Parameters<Display["listen"]>[0]): void {
    this.#listener = listener;
  }

  isReady(): boolean {
    if (this.#sendsAcks && performance.now() - this.#requestedAtMs > ackTimeoutMs)
      this.#inFlight = 0;
    return !this.#sendsAcks || this.#inFlight < maxInFlight;
  }

  show(frame: string): void {
    if (frame === "") return;
    // Stop asking a terminal that never answers. Blocking writes throttle it instead.
    const requestsAck = this.#inFlight < maxInFlight;
    if (requestsAck)
      [this.#inFlight, this.#requestedAtMs] = [this.#inFlight + 1, performance.now()];
    process.stdout.write(requestsAck ? frame + statusRequest : frame);
  }

  /** Hands the normal screen and all input to `use`, and takes them back afterwards. */
  async lend<T>(use: (keys: Readable) => Promise<T>): Promise<T> {
    await this.#waitForAcks();
    this.#release();
    this.#borrower = new PassThrough();
    try {
      return await use(this.#borrower);
    } finally {
      this.#borrower = undefined;
      if (!this.ended.aborted) this.#acquire();
    }
  }

  async close(): Promise<void> {
    if (this.endedBy !== "SIGHUP") await this.#waitForAcks();
    clearTimeout(this.#escapeTimer);
    this.#restore();
    process.stdin.pause();
    this.#listening.dispose();
  }

  #acquire(): void {
    this.#isAcquired = true;
    // Toggle raw mode, since a shell may have reset it without Node noticing.
    process.stdin.setRawMode(false).setRawMode(true).resume();
    process.stdout.write(enterSequence);
    this.#listener?.onLost();
  }

  #release(): void {
    if (!this.#isAcquired) return;
    this.#isAcquired = false;
    process.stdout.write(exitSequence);
    process.stdin.setRawMode(false);
  }

  #restore(): void {
    this.#release();
    this.#dismissWatchdog();
  }

  #end(signal: NodeJS.Signals): void {
    this.endedBy ??= signal;
    this.#ended.abort();
  }

  #read(bytes: Buffer): void {
    if (this.#borrower !== undefined) {
      if (this.#borrower.writable && !this.#borrower.write(bytes)) {
        process.stdin.pause();
        this.#borrower.once("drain", () => process.stdin.resume());
      }
      return;
    }
    clearTimeout(this.#escapeTimer);
    this.#dispatch(this.#keys.read(this.#decoder.write(bytes)));
    if (this.#keys.isUndecided) {
      this.#escapeTimer = setTimeout(() => this.#dispatch(this.#keys.decide()), escapeMs);
    }
  }

  #dispatch(inputs: readonly Input[]): void {
    for (const input of inputs) {
      if (input.kind === "ack") {
        this.#sendsAcks = true;
        this.#inFlight = Math.max(0, this.#inFlight - 1);
        if (this.#inFlight === 0) this.#onAcked?.();
      }
      if (this.#onAcked === undefined) this.#listener?.onInput(input);
    }
  }

  /** Waits for outstanding acknowledgements, which the next program would read as keys. */
  async #waitForAcks(): Promise<void> {
    if (this.#inFlight === 0) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onAcked = resolve;
    const timer = this.#sendsAcks ? setTimeout(resolve, 3_000) : setTimeout(resolve, 500);
    await promise;
    clearTimeout(timer);
    this.#onAcked = undefined;
  }
}
