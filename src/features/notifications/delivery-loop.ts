// Sends what is due to one receiver: the leader its outbox, and a survivor the lost quorum.

import {
  type Abortable,
  type Controller,
  messageOf,
  selectChanges,
  startController,
} from "../../lib/index.ts";
import type { DeliveryFailure } from "../../model/state/automation/receiver.ts";
import { findAutomation } from "../../model/state/automation/records.ts";
import type { NotifierDeps, Receiver } from "./deps.ts";
import { type Notice, sortByUrgency, toNotification } from "./format.ts";
import { acknowledge, dueNotices } from "./outbox.ts";
import type { OutageCell } from "./quorum-loop.ts";
import { MessageRefusedError, RefusalBackoff } from "./refusals.ts";
import { writeStatus } from "./write-status.ts";

/** The least time between two attempts. */
const minIntervalMs = 5_000;
/** PagerDuty takes 120 requests a minute, and the end of an alert needs two. */
const pagerDutyIntervalMs = 1_500;

export function startDeliveryLoop(
  deps: NotifierDeps,
  name: string,
  outage: OutageCell,
): Controller {
  const { state, isLeader, raft, clock } = deps;
  const find = () => findAutomation(state.get(), "receiver", name);
  const refusals = new RefusalBackoff(clock);
  let nextAttemptMs = 0;
  /** Halved by each refusal, or a message above the receiver's size limit would block all others. */
  let maxNotices: number | undefined;

  async function send(receiver: Receiver, notices: readonly Notice[], options: Abortable) {
    const intervalMs = isPagerDuty(receiver) ? pagerDutyIntervalMs : minIntervalMs;
    nextAttemptMs = clock.monotonic() + intervalMs;
    try {
      await deps.send(receiver, toNotification(state.get(), notices), options);
      refusals.reset();
    } catch (error) {
      const mayBeTooLong = error instanceof MessageRefusedError && notices.length > 1;
      if (mayBeTooLong) maxNotices = Math.ceil(notices.length / 2);
      else refusals.recordFailure(error);
      throw error;
    }
  }

  async function sendOutage(receiver: Receiver, options: Abortable): Promise<void> {
    const before = outage.get();
    if (!before?.unsent.includes(name)) return;
    await send(receiver, [before.alert], options);
    const after = outage.get();
    if (after?.alert === before.alert)
      outage.set({ ...after, unsent: after.unsent.filter((each) => each !== name) });
  }

  async function sendOutbox(receiver: Receiver, options: Abortable): Promise<void> {
    // A batch of separate requests could fail halfway at a rate limit every time.
    const count = isPagerDuty(receiver) ? 1 : maxNotices;
    const notices = sortByUrgency(dueNotices(receiver.status?.outbox ?? [])).slice(0, count);
    if (notices.length === 0) {
      maxNotices = undefined;
      return;
    }
    // A deposed leader must not repeat an alert that its successor has resolved.
    await raft.barrier(options);
    if (!isLeader.get() || find() !== receiver) return;
    try {
      await send(receiver, notices, options);
    } catch (error) {
      options.signal.throwIfAborted();
      await writeStatus(
        deps,
        name,
        (status) => ({ ...status, failure: toFailure(error, status.failure, clock.now()) }),
        options,
      );
      throw error;
    }
    await writeStatus(
      deps,
      name,
      ({ outbox }) => ({ outbox: acknowledge(outbox, notices) }),
      options,
    );
  }

  return startController({
    watch: [selectChanges(state, () => [find()]), isLeader, outage],
    reconcile: async (options) => {
      const receiver = find();
      if (receiver === undefined) return;
      if (isLeader.get()) await sendOutbox(receiver, options);
      else if (!raft.status.get().hasQuorum) await sendOutage(receiver, options);
    },
    delayMs: () => nextAttemptMs - clock.monotonic(),
    retryMaxMs: 60_000,
    retryAfterMs: () => refusals.remainingMs,
    failureMessage: "cannot notify a receiver; check it with `skein notify ls`",
    clock,
    logger: deps.logger.child({ receiver: name }),
  });
}

function isPagerDuty({ spec }: Receiver): boolean {
  return spec.format === "pagerduty";
}

/** A repeated error gives an equal value, so that retries write nothing to the Raft log. */
export function toFailure(
  error: unknown,
  before: DeliveryFailure | undefined,
  nowMs: number,
): DeliveryFailure {
  return { sinceMs: before?.sinceMs ?? nowMs, error: messageOf(error) };
}
