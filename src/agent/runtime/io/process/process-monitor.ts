import { type FSWatcher, watch } from "node:fs";
import {
  type Abortable,
  type Clock,
  type Logger,
  messageOf,
  Wakeup,
} from "../../../../lib/index.ts";
import type { Container } from "../../container-runtime.ts";
import { ProcessLog } from "./process-log.ts";
import { type ProcessRecord, readProcessState } from "./process-record.ts";
import {
  isPidInUse,
  type ProcessIdentity,
  readIdentity,
  signalGroup,
} from "./process-supervisor.ts";

type WaitOptions = Abortable & { readonly atMostMs: number };

/**
 * Monitors one container of the process runtime for output and exit, through filesystem events.
 * These miss an exit if the supervisor was killed, and everything if the host is out of inotify
 * watches: see `mayBeStale`.
 */
export class ProcessMonitor {
  readonly folder: string;
  readonly log: ProcessLog;
  #record: ProcessRecord;
  readonly #bootId: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #onChange: () => void;
  readonly #waiting = new Set<Wakeup>();
  #watcher: FSWatcher | undefined;
  #program: ProcessIdentity | undefined;
  #currentRead: Promise<Container["state"]> | undefined;
  #nextRead: Promise<Container["state"]> | undefined;
  #lastState: Container["state"] = { kind: "created" };
  readonly #ending = new AbortController();
  #isRetired = false;

  constructor(options: {
    readonly record: ProcessRecord;
    readonly folder: string;
    readonly bootId: string;
    readonly clock: Clock;
    readonly logger: Logger;
    readonly signal: AbortSignal;
    readonly onChange: () => void;
  }) {
    this.#record = options.record;
    this.folder = options.folder;
    this.log = new ProcessLog(options.folder, options.clock, options.signal);
    this.#bootId = options.bootId;
    this.#clock = options.clock;
    this.#logger = options.logger;
    this.#onChange = options.onChange;
    this.#watch();
  }

  get record(): ProcessRecord {
    return this.#record;
  }

  /** Replaces the record after a change of name or labels. */
  setRecord(record: ProcessRecord): void {
    this.#record = record;
  }

  /** The program's pid, once it has been seen running. */
  get processId(): number | undefined {
    return this.#program?.processId;
  }

  get hasExited(): boolean {
    return this.#ending.signal.aborted;
  }

  /** Aborts when the program exits, which also ends its exec commands. */
  get endSignal(): AbortSignal {
    return this.#ending.signal;
  }

  /** Whether the last state that was read needs a `check`. Reads no file. */
  get mayBeStale(): boolean {
    if (this.#currentRead !== undefined || this.#nextRead !== undefined) return true;
    if (this.#lastState.kind !== "running") return this.#lastState.kind !== "exited";
    return this.#watcher === undefined || this.#program === undefined || !isPidInUse(this.#program);
  }

  /** Returns the state, from memory where possible. */
  async state(): Promise<Container["state"]> {
    return this.mayBeStale ? await this.check() : this.#lastState;
  }

  /**
   * Reads the current state and notifies listeners of a change. Reads are serialized: a call during
   * one shares the next, because the current one may already be stale.
   */
  async check(): Promise<Container["state"]> {
    // Test this first, because the next read begins a few ticks after the last has finished.
    if (this.#nextRead !== undefined) return await this.#nextRead;
    if (this.#currentRead === undefined) return await this.#startRead();
    this.#nextRead = this.#currentRead
      .catch(() => undefined)
      .then(() => {
        this.#nextRead = undefined;
        return this.#startRead();
      });
    return await this.#nextRead;
  }

  /** Waits for the program to exit. Returns false on timeout. */
  waitForExit(options: WaitOptions): Promise<boolean> {
    return this.#waitUntil(({ kind }) => kind === "exited", options);
  }

  /** Waits until the program has started. It may already have exited. */
  waitForStart(options: WaitOptions): Promise<boolean> {
    return this.#waitUntil(({ kind }) => kind !== "created", options);
  }

  async signal(name: string): Promise<boolean> {
    this.#program ??= await readIdentity(this.folder, "program");
    return this.#program !== undefined && (await signalGroup(this.#program, name));
  }

  /** Kills a supervisor that is about to start the program. */
  async preventStart(): Promise<void> {
    const supervisor = await readIdentity(this.folder, "supervisor");
    if (supervisor !== undefined) await signalGroup(supervisor, "SIGKILL");
    await this.signal("SIGKILL");
  }

  /** Kills the program after its directory was deleted, since it could never be found again. */
  async handleDeletion(): Promise<void> {
    await this.retire();
    if (!this.hasExited) await this.signal("SIGKILL");
    this.#ending.abort();
    this.#wake();
  }

  /**
   * Stops monitoring, and resolves when nothing more will be written to the directory. A state read
   * would mistake a half-deleted directory for an unrecorded exit, and write that exit to it.
   */
  async retire(): Promise<void> {
    this.#isRetired = true;
    this.close();
    await Promise.allSettled([this.#currentRead, this.log.abandon()]);
  }

  close(): void {
    this.#watcher?.close();
    this.#watcher = undefined;
  }

  #startRead(): Promise<Container["state"]> {
    this.#currentRead = this.#read().finally(() => {
      this.#currentRead = undefined;
    });
    return this.#currentRead;
  }

  async #read(): Promise<Container["state"]> {
    if (this.#isRetired) return this.#lastState;
    const state = await readProcessState(this.folder, this.record, this.#bootId);
    if (state.kind === "running") this.#program ??= await readIdentity(this.folder, "program");
    const before = this.#lastState;
    this.#lastState = state;
    if (state.kind === before.kind) return state;
    if (state.kind === "exited") {
      this.#ending.abort();
      this.close();
      await this.log
        .finish()
        .catch((error: unknown) =>
          this.#warn(
            error,
            "log is incomplete; check the data directory's disk space and permissions",
          ),
        );
    }
    this.#wake();
    this.#onChange();
    return state;
  }

  async #waitUntil(
    test: (state: Container["state"]) => boolean,
    { atMostMs, signal }: WaitOptions,
  ): Promise<boolean> {
    const deadlineMs = this.#clock.monotonic() + atMostMs;
    const wakeup = new Wakeup();
    this.#waiting.add(wakeup);
    try {
      for (;;) {
        wakeup.reset(); // Reset before checking, so that no change is missed.
        if (test(await this.check())) return true;
        const remainingMs = deadlineMs - this.#clock.monotonic();
        if (remainingMs <= 0) return false;
        await wakeup.wait(this.#clock, { atMostMs: Math.min(remainingMs, 1_000), signal });
        signal.throwIfAborted();
      }
    } finally {
      this.#waiting.delete(wakeup);
    }
  }

  #watch(): void {
    try {
      this.#watcher = watch(this.folder, { persistent: false }, (_event, file) => {
        if (file === "stdout" || file === "stderr") this.log.touch();
        else if (file === "exit" || file === "program") this.#changed();
      });
      this.#watcher.on("error", () => this.close());
    } catch (error) {
      // The host is out of inotify watches. Polling continues without them.
      this.#warn(error, "cannot watch the container directory; check the host's inotify limits");
    }
  }

  #changed(): void {
    this.check().catch((error: unknown) =>
      this.#warn(error, "cannot read a container's process state; will retry"),
    );
  }

  #warn(error: unknown, message: string): void {
    this.#logger.warn({ containerId: this.record.id, reason: messageOf(error) }, message);
  }

  #wake(): void {
    for (const wakeup of this.#waiting) wakeup.wake();
  }
}
