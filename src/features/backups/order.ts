// The order in which backups were made, which no clock decides. See docs/design/storage.md.

import type { ExpiryClock } from "../../lib/expiry-clock.ts";
import { type Clock, isFarAhead } from "../../lib/index.ts";
import { rankSnapshots, toSeenTag } from "./legacy-unnumbered.ts";
import { parseCounter, type RepositorySnapshot, sequenceOf } from "./repository-snapshot.ts";

/** What the tags and the date of a backup say about when it was made. */
export type Position = {
  readonly atMs: number;
  /** Counts the backups under one name in a repository. Absent in backups from before 0.5. */
  readonly sequence?: number | undefined;
  /** The index of its cluster's Raft log at that time. Absent in backups from before 0.5. */
  readonly logIndex?: number | undefined;
  /** Its node's clock had just been stepped, or differed from the others. */
  readonly isDateSuspect?: boolean | undefined;
  /** Its date is in the future of the host that has listed it. */
  readonly isDatedAhead?: boolean | undefined;
};

type ClusterPosition = Position & { readonly cluster?: string | undefined };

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
  const seen = toSeenTag(earlier);
  return {
    sequence: String(last + 1),
    index: String(moment.logIndex),
    ...(seen && { seen }),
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
