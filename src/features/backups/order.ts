// The order in which backups were made, which no clock decides. See docs/design/storage.md.

import type { ExpiryClock } from "../../lib/expiry-clock.ts";
import { type Clock, isFarAhead } from "../../lib/index.ts";
import type { RepositorySnapshot } from "./repository-snapshot.ts";

/** What the tags and the date of a backup say about when it was made. */
export type Position = {
  readonly atMs: number;
  /** Counts the backups under one name in a repository. Absent before version 0.5. */
  readonly sequence?: number | undefined;
  /** The index of its cluster's Raft log at that time. Absent before version 0.5. */
  readonly logIndex?: number | undefined;
  /** Its node's clock had just been stepped, or differed from the others. */
  readonly isDateSuspect?: boolean | undefined;
  /** Its date is in the future of the host that has listed it. */
  readonly isDatedAhead?: boolean | undefined;
};

type ClusterPosition = Position & { readonly cluster?: string | undefined };

/** Bounds the tag `seen`, and the states that a restore reads to find the last. */
const maxDateRanges = 8;

/** When the data of a new backup is read. */
export type Moment = {
  readonly atMs: number;
  readonly logIndex: number;
  readonly isDateSuspect: boolean;
};

export function readMoment(node: {
  readonly clock: Pick<Clock, "now">;
  readonly expiryClock: ExpiryClock;
  readonly state: { get(): { readonly index: number } };
}): Moment {
  return {
    atMs: node.clock.now(),
    logIndex: node.state.get().index,
    isDateSuspect: node.expiryClock.isSuspect(),
  };
}

/** The tags that place a new backup after `earlier`, which are all those of its name. */
export function toOrderTags(
  earlier: readonly RepositorySnapshot[],
  moment: Moment,
): Record<string, string> {
  const last = earlier.reduce((highest, { tags }) => Math.max(highest, sequenceOf(tags) ?? 0), 0);
  const unnumbered = earlier.filter(({ tags }) => sequenceOf(tags) === undefined);
  const ranges = splitAtGaps(unnumbered).map((run) => `${run[0]?.atMs}~${run.at(-1)?.atMs}`);
  return {
    sequence: String(last + 1),
    index: String(moment.logIndex),
    ...(ranges.length > 0 && { seen: ranges.join(".") }),
    ...(moment.isDateSuspect && { clock: "suspect" }),
  };
}

export function positionOf({ atMs, tags, isDatedAhead }: RepositorySnapshot): Position {
  const sequence = sequenceOf(tags);
  const logIndex = parseCounter(tags["index"]);
  return {
    atMs,
    ...(sequence !== undefined && { sequence }),
    ...(logIndex !== undefined && { logIndex }),
    ...(tags["clock"] === "suspect" && { isDateSuspect: true }),
    ...(isDatedAhead && { isDatedAhead }),
  };
}

function sequenceOf(tags: RepositorySnapshot["tags"]): number | undefined {
  return parseCounter(tags["sequence"]);
}

function parseCounter(tag: string | undefined): number | undefined {
  return tag !== undefined && /^\d{1,15}$/.test(tag) ? Number(tag) : undefined;
}

/** Sorts a repository's snapshots in the order of their making. `nowMs` only marks future dates. */
export function orderSnapshots(
  snapshots: readonly RepositorySnapshot[],
  nowMs: number,
): readonly RepositorySnapshot[] {
  const marked = snapshots.map((snapshot) =>
    isFarAhead(snapshot.atMs, nowMs) ? { ...snapshot, isDatedAhead: true } : snapshot,
  );
  // Attachments share the name of the states, but are not numbered with them.
  const byName = Map.groupBy(marked, ({ host, tags }) =>
    tags["kind"] === "attachment" ? "" : host,
  );
  return interleave([...byName.values()].map(orderOneName));
}

/** Sorts by these fields, in this order. */
type Rank = {
  /** Its own number or, if it has none, that of the last backup before it. */
  readonly sequence: number;
  /** The latest date among an unnumbered backup and its ancestors. A numbered one comes first. */
  readonly notBeforeMs: number;
  /** How many generations it is below the ancestor with that date. */
  readonly depth: number;
};

function orderOneName(snapshots: readonly RepositorySnapshot[]): RepositorySnapshot[] {
  const ranks = rankSnapshots(snapshots);
  const ranked = [...ranks].map(([snapshot, rank]) => ({ snapshot, ...rank }));
  ranked.sort(
    (a, b) =>
      a.sequence - b.sequence ||
      a.notBeforeMs - b.notBeforeMs ||
      a.depth - b.depth ||
      compareAcrossNames(withCluster(a.snapshot), withCluster(b.snapshot)),
  );
  return ranked.map(({ snapshot }) => snapshot);
}

/**
 * Versions 0.3 and 0.4 wrote no number, and may still write during an upgrade. Such a backup comes
 * after every numbered one that has not seen it, and after its parent, whatever its date.
 */
function rankSnapshots(snapshots: readonly RepositorySnapshot[]) {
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

/** Merges the backups of several names into one list, and keeps the order of each name. */
function interleave(lists: readonly (readonly RepositorySnapshot[])[]): RepositorySnapshot[] {
  // Each stack has its first backup on top. A wrong date must not hold back the backups under it.
  const stacks = lists.map((list) => {
    let atMs = Infinity;
    return list.toReversed().map((snapshot) => {
      atMs = Math.min(atMs, snapshot.atMs);
      return { ...withCluster(snapshot), atMs, snapshot };
    });
  });
  const merged: RepositorySnapshot[] = [];
  for (;;) {
    let first: (typeof stacks)[number] | undefined;
    for (const stack of stacks) {
      const [top, firstTop] = [stack.at(-1), first?.at(-1)];
      if (top && (firstTop === undefined || isMadeAfter(firstTop, top))) first = stack;
    }
    const next = first?.pop();
    if (next === undefined) return merged;
    merged.push(next.snapshot);
  }
}

function withCluster(snapshot: RepositorySnapshot): ClusterPosition {
  return { ...positionOf(snapshot), cluster: snapshot.tags["cluster"] };
}

/** For backups of different names or repositories. Those of one name are in order in a listing. */
export function isMadeAfter(a: ClusterPosition, b: ClusterPosition): boolean {
  return compareAcrossNames(a, b) > 0;
}

function compareAcrossNames(a: ClusterPosition, b: ClusterPosition): number {
  return compareLogIndexes(a, b) || a.atMs - b.atMs;
}

/** Undefined unless both have an index of the same log. */
export function compareLogIndexes(a: ClusterPosition, b: ClusterPosition): number | undefined {
  if (a.cluster !== b.cluster || a.logIndex === undefined || b.logIndex === undefined)
    return undefined;
  return a.logIndex - b.logIndex;
}

/**
 * The backups of a listing that were made until a time. Where dates contradict the order, the
 * listing is cut at the point that most of them support, so a later backup with an early date is
 * left out.
 */
export function selectUntil<Backup extends Position>(
  backups: readonly Backup[],
  untilMs = Infinity,
): readonly Backup[] {
  // Times are displayed, and typed, in whole seconds.
  const isEarly = ({ atMs }: Backup) => atMs - (atMs % 1_000) <= untilMs;
  let support = 0;
  let best = { support, length: 0 };
  for (const [i, backup] of backups.entries()) {
    if (!backup.isDateSuspect && !backup.isDatedAhead) support += isEarly(backup) ? 1 : -1;
    if (support >= best.support) best = { support, length: i + 1 };
  }
  return backups.slice(0, best.length).filter(isEarly);
}

/**
 * Corrects the end of one cluster's states, if they have no numbers. They have no parents either,
 * but the document of each has its log index. A wrong clock leaves a gap in the dates, so only the
 * last state before each of the widest gaps is read.
 */
export async function orderUnnumberedStates<State extends Position>(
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
function splitAtGaps<Backup extends Position>(backups: readonly Backup[]): Backup[][] {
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

/** The warning about the backups of a listing whose dates are in the future. */
export function describeFutureDates(
  backups: readonly (Position & { readonly id: string })[],
): string | undefined {
  const ids = backups.filter(({ isDatedAhead }) => isDatedAhead).map(({ id }) => id);
  if (ids.length === 0) return undefined;
  const shown = ids.slice(-5);
  const more = ids.length > shown.length ? ` and ${ids.length - shown.length} more` : "";
  const subject =
    ids.length === 1 ? `backup ${shown} is` : `backups ${shown.join(", ")}${more} are`;
  return `${subject} dated in the future, so a clock was or is wrong. Backups count in the order in which they were made`;
}
