// Chooses the tasks to preempt on one node, by greedy set cover.

import type { Task } from "../../model/state/index.ts";
import { compareText } from "../../model/state/index.ts";

/** A task that may be preempted, and the resources that this would free. */
export type Candidate = {
  readonly task: Task;
  readonly priority: number;
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  /** The task holds a needed host port, so it must be preempted. */
  readonly isNeeded: boolean;
};

/** The resources that a node lacks. Zero or less means enough. */
export type Shortfall = { readonly cpuMillis: number; readonly memoryBytes: number };

/**
 * Chooses tasks that cover the shortfall: as few as possible, then of the lowest priority, and none
 * redundant. The set is minimal if only CPU or only memory is short. Otherwise tasks that help most
 * with both come first. Returns undefined if all candidates together are not enough.
 */
export function chooseVictims(
  candidates: readonly Candidate[],
  shortfall: Shortfall,
): readonly Candidate[] | undefined {
  const needed = candidates.filter(({ isNeeded }) => isNeeded);
  const others = candidates.filter(({ isNeeded }) => !isNeeded);
  const rest = without(shortfall, needed);
  let best: readonly Candidate[] | undefined;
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
  candidates: readonly Candidate[],
  shortfall: Shortfall,
): readonly Candidate[] | undefined {
  if (!isCovered(without(shortfall, candidates))) return undefined;
  const chosen: Candidate[] = [];
  let left = [...candidates];
  let rest = shortfall;
  while (!isCovered(rest)) {
    const missing = rest;
    const [next] = left.toSorted(
      (a, b) => helpOf(b, missing, shortfall) - helpOf(a, missing, shortfall) || compareCost(a, b),
    );
    if (next === undefined) return undefined;
    chosen.push(next);
    left = left.filter((each) => each !== next);
    rest = without(rest, [next]);
  }
  return withoutSpare(chosen, shortfall);
}

/** Drops early choices that later ones made redundant. */
function withoutSpare(chosen: readonly Candidate[], shortfall: Shortfall): readonly Candidate[] {
  return chosen.reduce((kept, each) => {
    const others = kept.filter((other) => other !== each);
    return isCovered(without(shortfall, others)) ? others : kept;
  }, chosen);
}

/** The fraction of the shortfall that a candidate covers. CPU and memory weigh equally. */
function helpOf(candidate: Candidate, missing: Shortfall, of: Shortfall): number {
  const part = (amount: number, short: number, whole: number) =>
    short <= 0 ? 0 : Math.min(amount, short) / whole;
  return (
    part(candidate.cpuMillis, missing.cpuMillis, of.cpuMillis) +
    part(candidate.memoryBytes, missing.memoryBytes, of.memoryBytes)
  );
}

/**
 * Prefers lower priority, then non-job tasks, since a job's work would be lost, then the youngest.
 */
function compareCost(a: Candidate, b: Candidate): number {
  return (
    a.priority - b.priority ||
    Number(a.task.run !== undefined) - Number(b.task.run !== undefined) ||
    b.task.createdAtMs - a.task.createdAtMs ||
    compareText(a.task.id, b.task.id)
  );
}

function without({ cpuMillis, memoryBytes }: Shortfall, freed: readonly Candidate[]): Shortfall {
  return {
    cpuMillis: freed.reduce((left, each) => left - each.cpuMillis, cpuMillis),
    memoryBytes: freed.reduce((left, each) => left - each.memoryBytes, memoryBytes),
  };
}

function isCovered({ cpuMillis, memoryBytes }: Shortfall): boolean {
  return cpuMillis <= 0 && memoryBytes <= 0;
}
