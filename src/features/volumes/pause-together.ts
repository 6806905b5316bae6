// Pauses the writers of some data on all their nodes at once.

import { type Abortable, backoffMs, type Clock } from "../../lib/index.ts";

/** One node's steps in a common pause. A returned text says why the attempt has failed. */
export type PauseParty = {
  settle(options: Abortable): Promise<string | undefined>;
  pause(options: Abortable): Promise<unknown>;
  /** Ends the pause. It fails unless that has held since it began. */
  capture(options: Abortable): Promise<string | undefined>;
};

/** No pause is longer. With the time to stop and to catch up, a commit waits for less than 2 s. */
export const pauseLimitMs = 1_500;
const maxAttempts = 3;

/**
 * Returns why no pause was enough, or undefined. No party captures before all have paused, and none
 * resumes before it has captured. So all were paused at one moment, which needs no common clock.
 */
export async function pauseTogether(
  clock: Clock,
  parties: readonly PauseParty[],
  { signal }: Abortable,
): Promise<string | undefined> {
  for (let attempt = 1; ; attempt += 1) {
    let problem = await findFirst(parties, (party) => party.settle({ signal }));
    if (problem === undefined) {
      await Promise.all(parties.map((party) => party.pause({ signal })));
      problem = await findFirst(parties, (party) => party.capture({ signal }));
    }
    if (problem === undefined || attempt === maxAttempts) return problem;
    const delayMs = backoffMs(attempt - 1, { initialMs: pauseLimitMs, maxMs: 10_000 });
    await clock.sleep(delayMs, { signal });
  }
}

/** Runs all at once, and lets all end before it returns or throws. */
export async function findFirst<Item>(
  items: readonly Item[],
  step: (item: Item) => Promise<string | undefined> | undefined,
): Promise<string | undefined> {
  const steps = items.map(step);
  await Promise.allSettled(steps);
  return (await Promise.all(steps)).find((result) => result !== undefined);
}
