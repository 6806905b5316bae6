// Polls the branches and tags of one repository, for all sources that follow it.

import {
  type Abortable,
  backoffMs,
  Cell,
  type Controller,
  messageOf,
  startController,
  whenCell,
} from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { RemoteRefs } from "../render/rendered.ts";

export type Poll = {
  /** Counts the polls from 1. */
  readonly number: number;
  /** Consecutive failures, including this one. */
  readonly failures: number;
  readonly refs?: RemoteRefs;
  readonly error?: string;
};

type Options = Pick<NodeContext, "clock" | "logger"> & {
  readonly intervalMs: number;
  readonly listRefs: (options: Abortable & { readonly isRetry: boolean }) => Promise<RemoteRefs>;
};

/** However many webhooks arrive, polls are at least this far apart. */
const minSpacingMs = 1_000;
const firstRetryMs = 5_000;

export class RepositoryPoller implements AsyncDisposable {
  readonly latest = new Cell<Poll | undefined>(undefined);
  readonly #options: Options;
  readonly #controller: Controller;
  #started = 0;
  #startedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: Options) {
    const { clock, logger, intervalMs } = options;
    this.#options = options;
    this.#controller = startController({
      reconcile: (pass) => this.#poll(pass),
      delayMs: () => this.#startedAtMs + minSpacingMs - clock.monotonic(),
      retryMaxMs: intervalMs,
      failureMessage: "cannot poll a repository",
      clock,
      logger,
    });
  }

  wake(): void {
    this.#controller.wake();
  }

  /** Waits for a poll that begins after this call. */
  async refresh(options: Abortable): Promise<void> {
    const started = this.#started;
    this.wake();
    await whenCell(this.latest, (poll) => (poll?.number ?? 0) > started, options);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #poll({ signal }: Abortable): Promise<void> {
    const { clock, listRefs, intervalMs } = this.#options;
    this.#started += 1;
    this.#startedAtMs = clock.monotonic();
    const number = this.#started;
    const failures = this.latest.get()?.failures ?? 0;
    try {
      const refs = await listRefs({ signal, isRetry: failures > 0 });
      this.latest.set({ number, failures: 0, refs });
      this.#controller.wakeAfter(intervalMs);
    } catch (error) {
      signal.throwIfAborted();
      this.latest.set({ number, failures: failures + 1, error: messageOf(error) });
      this.#controller.wakeAfter(
        backoffMs(failures, { initialMs: firstRetryMs, maxMs: intervalMs }),
      );
    }
  }
}
