// Orders the backups that releases 0.3 and 0.4 wrote without a number. See docs/design/storage.md.

import { type RepositorySnapshot, sequenceOf } from "./repository-snapshot.ts";

type Dated = { readonly atMs: number; readonly sequence?: number | undefined };

/** Bounds the tag `seen`, and the states that a restore reads to find the last. */
const maxDateRanges = 8;

/** The date ranges of the unnumbered backups that precede a new one. Empty if there are none. */
export function toSeenTag(earlier: readonly RepositorySnapshot[]): string {
  const unnumbered = earlier.filter(({ tags }) => sequenceOf(tags) === undefined);
  return splitAtGaps(unnumbered)
    .map((run) => `${run[0]?.atMs}~${run.at(-1)?.atMs}`)
    .join(".");
}

/** Sorts by these fields, in this order. */
type Rank = {
  /** The backup's own number or, if it has none, that of the last backup before it. */
  readonly sequence: number;
  /** The latest date among an unnumbered backup and its ancestors. A numbered one comes first. */
  readonly notBeforeMs: number;
  /** How many generations it is below the ancestor with that date. */
  readonly depth: number;
};

/**
 * Ranks the backups of one name. One without a number comes after every numbered one that has not
 * seen it, and after its parent, whatever its date.
 */
export function rankSnapshots(snapshots: readonly RepositorySnapshot[]) {
  const byId = new Map(snapshots.map((snapshot) => [snapshot.id, snapshot]));
  const views = listSeenRanges(snapshots);
  const ranks = new Map<RepositorySnapshot, Rank>();
  const rankOf = (snapshot: RepositorySnapshot): Rank => {
    const known = ranks.get(snapshot);
    if (known !== undefined) return known;
    const { atMs, tags } = snapshot;
    const own = sequenceOf(tags);
    const unaware = views.find(
      ({ ranges }) => !ranges.some(([from, to]) => from <= atMs && atMs <= to),
    );
    const alone =
      own === undefined
        ? { sequence: unaware?.sequence ?? 0, notBeforeMs: atMs, depth: 0 }
        : { sequence: own, notBeforeMs: Number.MIN_SAFE_INTEGER, depth: 0 };
    ranks.set(snapshot, alone);
    const parent = own === undefined ? byId.get(snapshot.parent ?? "") : undefined;
    if (parent !== undefined) ranks.set(snapshot, placeAfter(rankOf(parent), alone));
    return ranks.get(snapshot) ?? alone;
  };
  // By date, a parent is nearly always ranked before its children, so the recursion stays shallow.
  for (const snapshot of snapshots.toSorted((a, b) => a.atMs - b.atMs)) rankOf(snapshot);
  return ranks;
}

function placeAfter(parent: Rank, child: Rank): Rank {
  const sequence = Math.max(parent.sequence, child.sequence);
  if (child.notBeforeMs > parent.notBeforeMs) return { ...child, sequence };
  return { sequence, notBeforeMs: parent.notBeforeMs, depth: parent.depth + 1 };
}

/** The distinct values of the tag `seen`, each with the last backup that has it. Last first. */
function listSeenRanges(snapshots: readonly RepositorySnapshot[]) {
  const lastByTag = new Map<string, number>();
  for (const { tags } of snapshots) {
    const [sequence, seen = ""] = [sequenceOf(tags), tags["seen"]];
    if (sequence !== undefined) lastByTag.set(seen, Math.max(sequence, lastByTag.get(seen) ?? 0));
  }
  const views = [...lastByTag].map(([seen, sequence]) => ({
    sequence,
    ranges: [...seen.matchAll(/(\d+)~(\d+)/g)].map(
      ([, from, to]) => [Number(from), Number(to)] as const,
    ),
  }));
  return views.sort((a, b) => b.sequence - a.sequence);
}

/**
 * Corrects the end of one cluster's states, if they have no numbers. They have no parents either,
 * but the document of each has its log index. A wrong clock leaves a gap in the dates, so only the
 * last state before each of the widest gaps is read.
 */
export async function orderUnnumberedStates<State extends Dated>(
  states: readonly State[],
  readLogIndex: (state: State) => Promise<number | undefined>,
): Promise<readonly State[]> {
  const start = states.findLastIndex(({ sequence }) => sequence !== undefined) + 1;
  const runs = splitAtGaps(states.slice(start));
  if (runs.length < 2) return states;
  const indexed: { readonly run: readonly State[]; readonly logIndex: number }[] = [];
  for (const run of runs) {
    let logIndex: number | undefined;
    // The last upload may have been interrupted. A run without any index keeps its place.
    for (const state of run.slice(-2).reverse()) logIndex ??= await readLogIndex(state);
    indexed.push({ run, logIndex: logIndex ?? indexed.at(-1)?.logIndex ?? 0 });
  }
  indexed.sort((a, b) => a.logIndex - b.logIndex);
  return [...states.slice(0, start), ...indexed.flatMap(({ run }) => run)];
}

/** Sorts by date, and splits at the widest gaps. */
function splitAtGaps<Backup extends Dated>(backups: readonly Backup[]): Backup[][] {
  if (backups.length === 0) return [];
  const sorted = backups.toSorted((a, b) => a.atMs - b.atMs);
  const gaps = sorted.slice(1).map((backup, i) => ({
    end: i + 1,
    widthMs: backup.atMs - (sorted[i] ?? backup).atMs,
  }));
  const widest = gaps.sort((a, b) => b.widthMs - a.widthMs).slice(0, maxDateRanges - 1);
  const ends = [...widest.map(({ end }) => end).sort((a, b) => a - b), sorted.length];
  return ends.map((end, i) => sorted.slice(ends[i - 1] ?? 0, end));
}
