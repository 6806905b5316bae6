// Decides which of Skein's processes the kernel kills when the host runs out of memory.

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { readFileSync, writeFileSync } from "node:fs";

const scorePath = "/proc/self/oom_score_adj";
const defaultScore = 0;
/** The same as in deploy/skein.service, and in Docker's unit. */
const shieldedScore = -500;

let isInheriting = false;

/**
 * Makes the kernel kill containers before this process, which is larger than many of them. The unit
 * alone is not enough, since an upgrade replaces the processes without systemd. A score that the
 * operator has set stays, and so does that of a process without CAP_SYS_RESOURCE.
 */
export function shieldFromOomKiller(): void {
  if (readScore() === defaultScore) tryWriteScore(shieldedScore);
}

/**
 * Keeps the programs that this process starts, such as restic or a hook, from inheriting its shield.
 *
 * This process takes their score for the moment of the fork. Setting a child's score afterwards
 * would miss what it has already started. Synchronous spawns are not covered.
 */
export function exposeChildrenToOomKiller(childScore = defaultScore): Disposable {
  const subscriptions = new DisposableStack();
  const ownScore = readScore();
  if (ownScore === undefined || ownScore >= childScore) return subscriptions;
  const scoreByEvent = { start: childScore, end: ownScore, error: ownScore };
  for (const [event, score] of Object.entries(scoreByEvent)) {
    const channel = `tracing:child_process.spawn:${event}`;
    const listener = () => {
      if (!isInheriting) tryWriteScore(score);
    };
    subscribe(channel, listener);
    subscriptions.defer(() => unsubscribe(channel, listener));
  }
  return subscriptions;
}

/** The process that `spawn` starts, synchronously, is shielded like this one. */
export function inheritOomScore<T>(spawn: () => T): T {
  isInheriting = true;
  try {
    return spawn();
  } finally {
    isInheriting = false;
  }
}

/** Undefined on a system without /proc. */
function readScore(): number | undefined {
  try {
    return Number(readFileSync(scorePath, "utf8"));
  } catch {
    return undefined;
  }
}

function tryWriteScore(score: number): void {
  try {
    writeFileSync(scorePath, String(score));
  } catch {
    // It lacks the capability, or a free descriptor. Neither is a reason to end the process.
  }
}
