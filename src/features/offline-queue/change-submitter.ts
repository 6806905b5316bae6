// Submits changes to Raft, queues them while there is no quorum, and replays them afterwards.

import {
  CodedError,
  type Controller,
  codeOf,
  messageOf,
  pluralize,
  type ReadableCell,
  randomName,
  startController,
} from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { splitSentences } from "../../model/reasons/sentences.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { type ActorOrigin, type Command, type Outcome, preview } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import { type ChangeQueue, ChangeQueueError } from "./change-queue.ts";
import {
  type QueueableCommand,
  type QueuedChange,
  withVersionPreconditions,
} from "./queued-change.ts";

const resyncMs = 30_000;
const retryMaxMs = 5_000;
const proposalIdLength = 24;

export type ChangeSubmitterOptions = Pick<NodeContext, "state" | "clock" | "random" | "logger"> & {
  readonly queue: ChangeQueue;
  readonly log: ReadableCell<{ readonly hasQuorum: boolean }>;
  /** Proposes a command. Raft applies each id once, and only if its author is still authorized. */
  readonly submit: (
    command: Command,
    options: ActorOrigin & { readonly signal: AbortSignal; readonly id: string },
  ) => Promise<Outcome>;
};

/** The result of submitting a change. */
export type ChangeOutcome = Outcome | { readonly kind: "queued"; readonly change: QueuedChange };

/**
 * Queued changes are replayed once, in order, and only if the services still have the versions that
 * the author saw.
 */
export class ChangeSubmitter implements AsyncDisposable {
  readonly #options: ChangeSubmitterOptions;
  readonly #controller: Controller;
  #pass: Promise<void> | undefined;

  constructor(options: ChangeSubmitterOptions) {
    this.#options = options;
    const { queue, log, clock, logger } = options;
    this.#controller = startController({
      watch: [log, queue.changes],
      reconcile: () => this.#replay(),
      resyncMs,
      retryMaxMs,
      failureMessage: "failed to commit queued changes; will retry",
      failureLevel: "info",
      clock,
      logger,
    });
  }

  /**
   * Proposes a change, and queues it if there is no quorum within Raft's proposal timeout.
   * @throws CodedError `no_quorum` if queueing is disallowed or fails.
   */
  async submit(
    command: QueueableCommand,
    {
      mayQueue,
      signal,
      ...actor
    }: ActorOrigin & { readonly mayQueue: boolean; readonly signal: AbortSignal },
  ): Promise<ChangeOutcome> {
    const { queue, state, submit, random } = this.#options;
    const guarded = withVersionPreconditions(command, state.get());
    const proposalId = randomName(random, proposalIdLength);
    const enqueue = () => this.#enqueue(guarded, { ...pickActor(actor), proposalId });
    if (queue.hasPendingBefore(command)) {
      await this.#replay().catch(() => undefined);
      if (queue.hasPendingBefore(command) && mayQueue) return enqueue();
    }
    try {
      return await submit(command, { signal, id: proposalId, ...pickActor(actor) });
    } catch (error) {
      if (codeOf(error) !== "no_quorum" || !mayQueue || signal.aborted) throw error;
      return enqueue();
    }
  }

  /** Cancels a queued change. @throws ChangeQueueError */
  async cancel(number: number): Promise<QueuedChange> {
    return this.#options.queue.cancel(number);
  }

  /**
   * Retries a refused change on behalf of the caller, without its version preconditions. Returns
   * the change if it is refused again or still queued.
   * @throws ChangeQueueError, CodedError `no_quorum`
   */
  async retry(number: number, actor: ActorOrigin): Promise<QueuedChange | undefined> {
    const { queue, random } = this.#options;
    queue.retry(number, { ...pickActor(actor), proposalId: randomName(random, proposalIdLength) });
    await this.#replay();
    return queue.changes.get().find((each) => each.number === number);
  }

  /** Returns a warning if any changes are queued. */
  warnings(): readonly NodeWarning[] {
    const changes = this.#options.queue.changes.get();
    const refused = changes.filter(({ refusal }) => refusal !== undefined).length;
    if (changes.length === 0) return [];
    const refusedNote = refused === 0 ? "" : `; awaiting your decision: ${refused}`;
    const summary = (node = "this node") =>
      `${pluralize(changes.length, "change")} queued on ${node}, not committed yet${refusedNote}. See: skein queue ls`;
    return [nodeWarning("changes_queued", summary)];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
    await this.#pass?.catch(() => undefined);
  }

  #enqueue(
    command: QueueableCommand,
    origin: Pick<QueuedChange, "author" | "from" | "proposalId">,
  ): ChangeOutcome {
    const { queue, state, clock, logger } = this.#options;
    const before = queue.preview(state.get());
    const { expected: _, ...bare } = command;
    const { outcome } = preview(before, bare);
    if (outcome.kind === "rejected") {
      const committed = state.get();
      if (preview(committed, bare).outcome.kind === "rejected") return outcome;
      // Drop the remedy, which refers to a state that does not exist yet.
      const [reason] = splitSentences(outcome.message);
      const message = `There is no quorum, and this change would be rejected after those already queued on this node ("${reason}"). See: skein queue ls`;
      return { kind: "rejected", code: outcome.code, message };
    }
    try {
      const queued = queue.enqueue({ command, ...origin, takenAtMs: clock.now() });
      logger.info({ number: queued.number, author: origin.author }, "no quorum: change queued");
      return { kind: "queued", change: queued };
    } catch (error) {
      if (!(error instanceof ChangeQueueError)) throw error;
      const hint = error.code === "queue_full" ? " See: skein queue ls" : "";
      const text = `No quorum, and the change cannot be queued: ${error.message}${hint}`;
      throw new CodedError("no_quorum", text, { cause: error });
    }
  }

  /** Proposes the queued changes in order. Concurrent callers share one pass. */
  #replay(): Promise<void> {
    this.#pass ??= this.#proposeAll().finally(() => {
      this.#pass = undefined;
    });
    return this.#pass;
  }

  async #proposeAll(): Promise<void> {
    const { queue, log } = this.#options;
    while (log.get().hasQuorum && !this.#controller.signal.aborted) {
      const queued = queue.next();
      if (queued === undefined) return;
      const end = queue.begin(queued);
      try {
        await this.#propose(queued);
      } finally {
        end();
      }
    }
  }

  async #propose(queued: QueuedChange): Promise<void> {
    const { queue, submit, logger } = this.#options;
    const { signal } = this.#controller;
    const { number, command, proposalId: id, takenAtMs: queuedAtMs } = queued;
    const outcome = await submit(command, { signal, id, ...pickActor(queued), queuedAtMs }).catch(
      rejectIfPermanent,
    );
    if (outcome.kind === "accepted") {
      queue.markCommitted(queued, outcome.index);
      logger.info({ number, index: outcome.index }, "queued change committed");
    } else {
      queue.markRefused(queued, { code: outcome.code, message: outcome.message });
      logger.warn(
        { number, code: outcome.code },
        "queued change refused; apply it anyway or cancel it",
      );
    }
  }
}

function pickActor({ author, from }: ActorOrigin): Pick<QueuedChange, "author" | "from"> {
  return { author, ...(from !== undefined && { from }) };
}

/** Turns an error that no retry can fix into a rejection. */
function rejectIfPermanent(error: unknown): Rejected {
  if (codeOf(error) !== "too_large") throw error;
  return { kind: "rejected", code: "invalid", message: messageOf(error) };
}

type Rejected = Extract<Outcome, { readonly kind: "rejected" }>;
