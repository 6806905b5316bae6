// The real terminal: raw mode, the alternate screen, and flow control for frames.

import { PassThrough, type Readable } from "node:stream";
import { StringDecoder } from "node:string_decoder";
import { type Input, KeyReader } from "../key-reader.ts";
import type { Display } from "../run.ts";
import type { Abilities, Size } from "../screen.ts";
import { startGuardian } from "./guardian.ts";

/** Alternate screen, hidden cursor, no wrapping, bracketed paste. The mouse is not captured. */
const enter = "\x1b[?1049h\x1b[?25l\x1b[?7l\x1b[?2004h";
const leave = "\x1b[?2026l\x1b[0m\x1b[?2004l\x1b[?7h\x1b[?25h\x1b[?1049l";
/** A device status request, which the terminal answers after it has processed earlier output. */
const askForReceipt = "\x1b[5n";

/** Limits unacknowledged frames, since SSH buffers megabytes before a write blocks. */
const mostUnderWay = 2;
/** An acknowledgement that takes longer is considered lost. */
const receiptMs = 10_000;
/** How long to wait after ESC for the rest of a sequence. */
const escapeMs = 50;
const endingSignals = ["SIGTERM", "SIGHUP", "SIGQUIT"] as const;

export function abilitiesOf(environment: NodeJS.ProcessEnv): Abilities {
  const locale = environment["LC_ALL"] || environment["LC_CTYPE"] || environment["LANG"] || "";
  return { hasColour: !environment["NO_COLOR"], hasUnicode: /utf-?8/i.test(locale) };
}

/** Owns the process's terminal until {@link close} or process exit. */
export class Tty implements Display {
  readonly abilities: Abilities = abilitiesOf(process.env);
  /** The termination signal, once one has arrived. */
  endedBy: NodeJS.Signals | undefined;
  readonly #ended = new AbortController();
  readonly ended: AbortSignal = this.#ended.signal;
  readonly #keys = new KeyReader();
  readonly #decoder = new StringDecoder("utf8");
  readonly #dismissGuardian = startGuardian(leave);
  readonly #listening = new DisposableStack();
  #listener: Parameters<Display["listen"]>[0] | undefined;
  #isTaken = false;
  #escapeTimer: NodeJS.Timeout | undefined;
  /** Receives the input while a shell has the terminal. */
  #borrower: PassThrough | undefined;
  #givesReceipts = false;
  #underWay = 0;
  #askedAtMs = 0;
  #onReceipts: (() => void) | undefined;

  constructor() {
    const on = (emitter: NodeJS.EventEmitter, event: string, listener: (data: Buffer) => void) => {
      emitter.prependListener(event, listener);
      this.#listening.defer(() => emitter.off(event, listener));
    };
    for (const name of endingSignals) on(process, name, () => this.#end(name));
    // Runs before Node prints a crash, which would be lost on the alternate screen.
    for (const event of ["uncaughtExceptionMonitor", "exit"])
      on(process, event, () => this.#giveForGood());
    on(process, "SIGCONT", () => this.#isTaken && this.#take());
    on(process.stdout, "resize", () => this.#listener?.onLost());
    for (const event of ["end", "error"]) on(process.stdin, event, () => this.#end("SIGHUP"));
    on(process.stdin, "data", (bytes) => this.#read(bytes));
    this.#take();
  }

  size(): Size {
    // A terminal whose size was never set reports 0.
    return { columns: process.stdout.columns || 80, rows: process.stdout.rows || 24 };
  }

  listen(listener: Parameters<Display["listen"]>[0]): void {
    this.#listener = listener;
  }

  isReady(): boolean {
    if (this.#givesReceipts && performance.now() - this.#askedAtMs > receiptMs) this.#underWay = 0;
    return !this.#givesReceipts || this.#underWay < mostUnderWay;
  }

  show(frame: string): void {
    if (frame === "") return;
    // Stop asking a terminal that never answers. Blocking writes throttle it instead.
    const asks = this.#underWay < mostUnderWay;
    if (asks) [this.#underWay, this.#askedAtMs] = [this.#underWay + 1, performance.now()];
    process.stdout.write(asks ? frame + askForReceipt : frame);
  }

  /** Hands the normal screen and all input to `use`, and takes them back afterwards. */
  async lend<T>(use: (keys: Readable) => Promise<T>): Promise<T> {
    await this.#receipts();
    this.#give();
    this.#borrower = new PassThrough();
    try {
      return await use(this.#borrower);
    } finally {
      this.#borrower = undefined;
      if (!this.ended.aborted) this.#take();
    }
  }

  async close(): Promise<void> {
    if (this.endedBy !== "SIGHUP") await this.#receipts();
    clearTimeout(this.#escapeTimer);
    this.#giveForGood();
    process.stdin.pause();
    this.#listening.dispose();
  }

  #take(): void {
    this.#isTaken = true;
    // Toggle raw mode, since a shell may have reset it without Node noticing.
    process.stdin.setRawMode(false).setRawMode(true).resume();
    process.stdout.write(enter);
    this.#listener?.onLost();
  }

  #give(): void {
    if (!this.#isTaken) return;
    this.#isTaken = false;
    process.stdout.write(leave);
    process.stdin.setRawMode(false);
  }

  #giveForGood(): void {
    this.#give();
    this.#dismissGuardian();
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
    this.#tell(this.#keys.read(this.#decoder.write(bytes)));
    if (this.#keys.isUndecided) {
      this.#escapeTimer = setTimeout(() => this.#tell(this.#keys.decide()), escapeMs);
    }
  }

  #tell(inputs: readonly Input[]): void {
    for (const input of inputs) {
      if (input.kind === "ack") {
        this.#givesReceipts = true;
        this.#underWay = Math.max(0, this.#underWay - 1);
        if (this.#underWay === 0) this.#onReceipts?.();
      }
      if (this.#onReceipts === undefined) this.#listener?.onInput(input);
    }
  }

  /** Waits for outstanding acknowledgements, which the next program would read as keys. */
  async #receipts(): Promise<void> {
    if (this.#underWay === 0) return;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#onReceipts = resolve;
    const timer = this.#givesReceipts ? setTimeout(resolve, 3_000) : setTimeout(resolve, 500);
    await promise;
    clearTimeout(timer);
    this.#onReceipts = undefined;
  }
}
