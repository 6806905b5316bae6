import { type Abortable, messageOf } from "../../lib/index.ts";
import type { DaemonStop } from "../../model/state/replication/daemon-stop.ts";
import { prepareDaemonStop, runShutdownSequence, type SequenceDeps } from "./sequence.ts";

/** A daemon that still runs this long after the sequence takes the shutdown to be cancelled. */
const resumeAfterMs = 120_000;

type RunnerDeps = SequenceDeps & {
  readonly isHostStopping: (options: Abortable) => Promise<boolean>;
};

/** Runs one shutdown sequence at a time, and resumes the node if its host stays up. */
export class ShutdownRunner implements Disposable {
  readonly #deps: RunnerDeps;
  #current: { readonly abort: AbortController; readonly done: Promise<void> } | undefined;

  constructor(deps: RunnerDeps) {
    this.#deps = deps;
  }

  /** Resolves when the host may go down, or the shutdown was cancelled. */
  async prepare(): Promise<void> {
    if (this.#current === undefined) {
      const abort = new AbortController();
      const { promise: done, resolve } = Promise.withResolvers<void>();
      this.#current = { abort, done };
      void this.#run(resolve, { signal: abort.signal });
    }
    await this.#current.done;
  }

  /** Resolves when the daemon may stop on a host that keeps running. */
  release(stop: DaemonStop, options: Abortable): Promise<void> {
    return prepareDaemonStop(this.#deps, stop, options);
  }

  cancel(): void {
    const { shutdown, logger } = this.#deps;
    if (this.#current === undefined) return;
    this.#current.abort.abort();
    this.#current = undefined;
    logger.info({}, "the host did not shut down, resuming");
    shutdown.taskMode.set("normal");
    shutdown.isActive.set(false);
  }

  [Symbol.dispose](): void {
    this.#current?.abort.abort();
  }

  async #run(onDone: () => void, options: Abortable): Promise<void> {
    const { shutdown, isHostStopping, clock, logger } = this.#deps;
    logger.info({}, "preparing for the host's shutdown");
    shutdown.isActive.set(true);
    try {
      await runShutdownSequence(this.#deps, options).finally(onDone);
      do await clock.sleep(resumeAfterMs, options);
      while (await isHostStopping(options));
    } catch (error) {
      if (options.signal.aborted) return;
      logger.warn({ error: messageOf(error) }, "cannot tell whether the host is shutting down");
    }
    if (!options.signal.aborted) this.cancel();
  }
}
