// Submits changes to Raft, queues them while there is no quorum, and replays them afterwards.

import {
  CodedError,
  type Controller,
  codeOf,
  counted,
  messageOf,
  type ReadableCell,
  randomName,
  startController,
} from "../../lib/index.ts";
import type { NodeWarning } from "../../model/reasons/schemas.ts";
import { splitSentences } from "../../model/reasons/sentences.ts";
import { nodeWarning } from "../../model/reasons/warning.ts";
import { type Asked, apply, type Command, type Outcome } from "../../model/state/index.ts";
import type { NodeContext } from "../../node/context.ts";
import { expecting, type Intent, type IntentCommand } from "./intent.ts";
import { IntentError, type IntentQueue } from "./intent-queue.ts";

const resyncMs = 30_000;
const retryMaxMs = 5_000;
const proposalIdLength = 24;

export type IntentDeskOptions = Pick<NodeContext, "state" | "clock" | "random" | "logger"> & {
  readonly queue: IntentQueue;
  readonly log: ReadableCell<{ readonly hasQuorum: boolean }>;
  /** Proposes a command. Raft applies each id once, and only if its author is still authorized. */
  readonly submit: (
    command: Command,
    options: Asked & { readonly signal: AbortSignal; readonly id: string },
  ) => Promise<Outcome>;
};

/** The result of submitting a change. */
export type ChangeOutcome = Outcome | { readonly kind: "queued"; readonly intent: Intent };

/**
 * Queued changes are replayed once, in order, and only if the services still have the versions that
 * the author saw.
 */
export class IntentDesk implements AsyncDisposable {
  readonly #options: IntentDeskOptions;
  readonly #controller: Controller;
  #pass: Promise<void> | undefined;

  constructor(options: IntentDeskOptions) {
    this.#options = options;
    const { queue, log, clock, logger } = options;
    this.#controller = startController({
      watch: [log, queue.intents],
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
  async change(
    command: IntentCommand,
    {
      mayQueue,
      signal,
      ...asked
    }: Asked & { readonly mayQueue: boolean; readonly signal: AbortSignal },
  ): Promise<ChangeOutcome> {
    const { queue, state, submit, random } = this.#options;
    const wanted = expecting(command, state.get());
    const proposalId = randomName(random, proposalIdLength);
    const take = () => this.#take(wanted, { ...whoOf(asked), proposalId });
    if (queue.isAheadOf(command)) {
      await this.#replay().catch(() => undefined);
      if (queue.isAheadOf(command) && mayQueue) return take();
    }
    try {
      return await submit(command, { signal, id: proposalId, ...whoOf(asked) });
    } catch (error) {
      if (codeOf(error) !== "no_quorum" || !mayQueue || signal.aborted) throw error;
      return take();
    }
  }

  /** Cancels a queued change. @throws ChangeQueueError */
  async cancel(number: number): Promise<Intent> {
    return this.#options.queue.cancel(number);
  }

  /**
   * Retries a refused change on behalf of the caller, without its version preconditions. Returns
   * the change if it is refused again or still queued.
   * @throws ChangeQueueError, CodedError `no_quorum`
   */
  async release(number: number, asked: Asked): Promise<Intent | undefined> {
    const { queue, random } = this.#options;
    queue.release(number, { ...whoOf(asked), proposalId: randomName(random, proposalIdLength) });
    await this.#replay();
    return queue.intents.get().find((each) => each.number === number);
  }

  /** Returns a warning if any changes are queued. */
  warnings(): readonly NodeWarning[] {
    const intents = this.#options.queue.intents.get();
    const refused = intents.filter(({ refusal }) => refusal !== undefined).length;
    if (intents.length === 0) return [];
    const decide = refused === 0 ? "" : `; awaiting your decision: ${refused}`;
    const summary = (node = "this node") =>
      `${counted(intents.length, "change")} queued on ${node}, not committed yet${decide}. See: skein queue ls`;
    return [nodeWarning("changes_queued", summary)];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
    await this.#pass?.catch(() => undefined);
  }

  #take(command: IntentCommand, by: Pick<Intent, "author" | "from" | "proposalId">): ChangeOutcome {
    const { queue, state, clock, logger } = this.#options;
    const before = queue.preview(state.get());
    const { expected: _, ...bare } = command;
    const { outcome } = apply(before, before.index + 1, bare);
    if (outcome.kind === "rejected") {
      const agreed = state.get();
      if (apply(agreed, agreed.index + 1, bare).outcome.kind === "rejected") return outcome;
      // Drop the remedy, which refers to a state that does not exist yet.
      const [reason] = splitSentences(outcome.message);
      const message = `There is no quorum, and this change would be rejected after those already queued on this node ("${reason}"). See: skein queue ls`;
      return { kind: "rejected", code: outcome.code, message };
    }
    try {
      const intent = queue.take({ command, ...by, takenAtMs: clock.now() });
      logger.info({ number: intent.number, author: by.author }, "no quorum: change queued");
      return { kind: "queued", intent };
    } catch (error) {
      if (!(error instanceof IntentError)) throw error;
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
      const intent = queue.next();
      if (intent === undefined) return;
      const end = queue.begin(intent);
      try {
        await this.#propose(intent);
      } finally {
        end();
      }
    }
  }

  async #propose(intent: Intent): Promise<void> {
    const { queue, submit, logger } = this.#options;
    const { signal } = this.#controller;
    const { number, command, proposalId: id, takenAtMs: queuedAtMs } = intent;
    const outcome = await submit(command, { signal, id, ...whoOf(intent), queuedAtMs }).catch(
      refusedForGood,
    );
    if (outcome.kind === "accepted") {
      queue.done(intent, outcome.index);
      logger.info({ number, index: outcome.index }, "queued change committed");
    } else {
      queue.refused(intent, { code: outcome.code, message: outcome.message });
      logger.warn({ number, code: outcome.code }, "queued change refused");
    }
  }
}

function whoOf({ author, from }: Asked): Pick<Intent, "author" | "from"> {
  return { author, ...(from !== undefined && { from }) };
}

/** Turns an error that no retry can fix into a rejection. */
function refusedForGood(error: unknown): Refused {
  if (codeOf(error) !== "too_large") throw error;
  return { kind: "rejected", code: "invalid", message: messageOf(error) };
}

type Refused = Extract<Outcome, { readonly kind: "rejected" }>;
