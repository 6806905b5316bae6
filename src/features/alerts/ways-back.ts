import { isWanted } from "../../api/views/rollout/replica-failures.ts";
import { apply, isAlike, type Service } from "../../model/state/index.ts";
import { wouldFindPlace } from "../../scheduler/index.ts";
import { type Action, rollBack } from "./actions.ts";
import type { Case, Circumstances, Scene } from "./scene.ts";

/** The planner is asked again after this, or when the service changes, or a machine comes or goes. */
const askAgainMs = 5_000;

type Answer = { readonly from: readonly unknown[]; readonly atMs: number; readonly fits: boolean };

/** Knows where a roll-back leads. It remembers only what the planner said, which takes its time. */
export class WaysBack {
  readonly #answers = new WeakMap<Service, Answer>();

  /** Undefined where the cluster would refuse it, or where that revision would find no place. */
  revisionOf({ state, observations, nowMs }: Circumstances, found: Case): number | undefined {
    const { key, service, sightings } = found;
    const command = { kind: "roll_back_service", service: key, nowMs } as const;
    const after = apply(state, state.index + 1, command);
    const revision = after.state.services.get(key)?.revisions?.at(-1)?.source;
    if (after.outcome.kind !== "accepted" || revision === undefined) return undefined;
    const hasPlace = sightings.some(
      ({ task, isHeard }) => isHeard && isWanted(task) && isAlike(service, task.revision, revision),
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

/** What rolls out, at the start of a sentence. */
export function rolloutName(service: Service): string {
  if (isRestarted(service)) return "The restart";
  const source = sourceOf(service);
  return source === undefined
    ? `The update to revision ${service.revision}`
    : `The roll-back to revision ${source}`;
}

/** The revision that the present one has brought back. */
export function sourceOf({ revisions }: Service): number | undefined {
  return revisions?.at(-1)?.source;
}

/** Whether the present revision is the one before, started anew. */
export function isRestarted({ revisions }: Service): boolean {
  return revisions?.at(-1)?.cause === "restart";
}
