// Chooses the tasks to preempt on one node, by greedy set cover.

import type { Task } from "../../model/state/index.ts";
import { compareText } from "../../model/state/index.ts";

/** A task that may be preempted, and the resources that this would free. */
export type PreemptionCandidate = {
  readonly task: Task;
  readonly priority: number;
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  /** The task holds a needed host port, so it must be preempted. */
  readonly holdsNeededPort: boolean;
};

/** The resources that a node lacks. Zero or less means enough. */
export type Shortfall = { readonly cpuMillis: number; readonly memoryBytes: number };

/**
 * Chooses tasks that cover the shortfall: as few as possible, then of the lowest priority, and none
 * redundant. The set is minimal if only CPU or only memory is short. Otherwise tasks that help most
 * with both come first. Returns undefined if all candidates together are not enough.
 */
export function chooseVictims(
  candidates: readonly PreemptionCandidate[],
  shortfall: Shortfall,
): readonly PreemptionCandidate[] | undefined {
  const needed = candidates.filter(({ holdsNeededPort }) => holdsNeededPort);
  const others = candidates.filter(({ holdsNeededPort }) => !holdsNeededPort);
  const rest = subtract(shortfall, needed);
  let best: readonly PreemptionCandidate[] | undefined;
  // Higher priorities are used only if that needs fewer victims.
  for (const highest of new Set(others.map(({ priority }) => priority).toSorted((a, b) => a - b))) {
    const chosen = cover(
      others.filter(({ priority }) => priority <= highest),
      rest,
    );
    if (chosen !== undefined && (best === undefined || chosen.length < best.length)) best = chosen;
  }
  if (isCovered(rest)) best = [];
  return best === undefined ? undefined : [...needed, ...best];
}

function cover(
  candidates: readonly PreemptionCandidate[],
  shortfall: Shortfall,
): readonly PreemptionCandidate[] | undefined {
  if (!isCovered(subtract(shortfall, candidates))) return undefined;
  const chosen: PreemptionCandidate[] = [];
  let remaining = [...candidates];
  let rest = shortfall;
  while (!isCovered(rest)) {
    const missing = rest;
    const [next] = remaining.toSorted(
      (a, b) =>
        coverage(b, missing, shortfall) - coverage(a, missing, shortfall) || compareCost(a, b),
    );
    if (next === undefined) return undefined;
    chosen.push(next);
    remaining = remaining.filter((each) => each !== next);
    rest = subtract(rest, [next]);
  }
  return dropRedundant(chosen, shortfall);
}

/** Drops early choices that later ones made redundant. */
function dropRedundant(
  chosen: readonly PreemptionCandidate[],
  shortfall: Shortfall,
): readonly PreemptionCandidate[] {
  return chosen.reduce((kept, each) => {
    const others = kept.filter((other) => other !== each);
    return isCovered(subtract(shortfall, others)) ? others : kept;
  }, chosen);
}

/** The fraction of the shortfall that a candidate covers. CPU and memory weigh equally. */
function coverage(candidate: PreemptionCandidate, missing: Shortfall, total: Shortfall): number {
  const part = (amount: number, short: number, whole: number) =>
    short <= 0 ? 0 : Math.min(amount, short) / whole;
  return (
    part(candidate.cpuMillis, missing.cpuMillis, total.cpuMillis) +
    part(candidate.memoryBytes, missing.memoryBytes, total.memoryBytes)
  );
}

/**
 * Prefers lower priority, then non-job tasks, since a job's work would be lost, then the youngest.
 */
function compareCost(a: PreemptionCandidate, b: PreemptionCandidate): number {
  return (
    a.priority - b.priority ||
    Number(a.task.run !== undefined) - Number(b.task.run !== undefined) ||
    b.task.createdAtMs - a.task.createdAtMs ||
    compareText(a.task.id, b.task.id)
  );
}

function subtract(
  { cpuMillis, memoryBytes }: Shortfall,
  freed: readonly PreemptionCandidate[],
): Shortfall {
  return {
    cpuMillis: freed.reduce((remaining, each) => remaining - each.cpuMillis, cpuMillis),
    memoryBytes: freed.reduce((remaining, each) => remaining - each.memoryBytes, memoryBytes),
  };
}

function isCovered({ cpuMillis, memoryBytes }: Shortfall): boolean {
  return cpuMillis <= 0 && memoryBytes <= 0;
}
