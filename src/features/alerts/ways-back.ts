// Decides whether an alert should suggest a rollback, by simulating it.

import { shouldRun } from "../../api/views/rollout/replica-failures.ts";
import { apply, isAlike, type Service } from "../../model/state/index.ts";
import { wouldFindPlace } from "../../scheduler/index.ts";
import { type Action, rollBack } from "./actions.ts";
import type { Case, Circumstances, Scene } from "./scene.ts";

/** How long a planner result is cached. A service or membership change also invalidates it. */
const askAgainMs = 5_000;

type Answer = { readonly from: readonly unknown[]; readonly atMs: number; readonly fits: boolean };

/** Finds the target of a rollback. Caches planner results, which are expensive. */
export class WaysBack {
  readonly #answers = new WeakMap<Service, Answer>();

  /** Undefined if the rollback would be rejected, or its revision could not be scheduled. */
  revisionOf({ state, observations, nowMs }: Circumstances, found: Case): number | undefined {
    const { key, service, sightings } = found;
    const command = { kind: "roll_back_service", service: key, nowMs } as const;
    const after = apply(state, state.index + 1, command);
    const revision = after.state.services.get(key)?.revisions?.at(-1)?.source;
    if (after.outcome.kind !== "accepted" || revision === undefined) return undefined;
    const hasPlace = sightings.some(
      ({ task, isHeard }) =>
        isHeard && shouldRun(task) && isAlike(service, task.revision, revision),
    );
    if (hasPlace) return revision;
    const from = [state.nodes, observations.members, observations.reports.size];
    let answer = this.#answers.get(service);
    const isFresh = answer !== undefined && Math.abs(nowMs - answer.atMs) < askAgainMs;
    if (!isFresh || from.some((each, i) => each !== answer?.from[i])) {
      const fits = wouldFindPlace({ state: after.state, observations, now: nowMs }, key);
      answer = { from, atMs: nowMs, fits };
      this.#answers.set(service, answer);
    }
    return answer?.fits ? revision : undefined;
  }
}

export function wayBack(scene: Scene, found: Case): readonly Action[] {
  return scene.revisionBack(found) === undefined ? [] : [rollBack(found.key)];
}

/** Names the current rollout, for the start of a sentence. */
export function rolloutName(service: Service): string {
  if (isRestarted(service)) return "The restart";
  const source = sourceOf(service);
  return source === undefined
    ? `The update to revision ${service.revision}`
    : `The rollback to revision ${source}`;
}

/** Returns the revision that the current one restored. */
export function sourceOf({ revisions }: Service): number | undefined {
  return revisions?.at(-1)?.source;
}

/** Whether the current revision is a restart of the previous one. */
export function isRestarted({ revisions }: Service): boolean {
  return revisions?.at(-1)?.cause === "restart";
}
