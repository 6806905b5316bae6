// Resolves a time or id to one snapshot. Where two could be meant, the user has to choose.

import type { SnapshotView } from "../../../../api/contract/storage/replication.ts";
import { selectUntil } from "../../../../features/backups/order.ts";
import { formatLocalTime } from "../../../../lib/format-time.ts";
import { isFarAhead } from "../../../../lib/index.ts";
import { CliError } from "../../../session/cli-error.ts";
import { formatPastTime } from "./format-protection.ts";

type Choices = {
  readonly volume: string;
  /** Oldest first. */
  readonly snapshots: readonly SnapshotView[];
  readonly nowMs: number;
};

export function describeSnapshot({ id, at }: SnapshotView, nowMs: number): string {
  return `snapshot ${id} from ${formatPastTime(at, nowMs)}`;
}

/** `diverged` stands for the only snapshot of that kind. */
export function chooseSnapshotById({ volume, snapshots, nowMs }: Choices, text: string) {
  const found = snapshots.filter(({ id, kind }) => text === (text === "diverged" ? kind : id));
  const [first] = found;
  if (first === undefined) {
    throw new CliError(
      "not_found",
      `No reachable node has a snapshot "${text}" of ${volume}. See: skein volume snapshots ${volume}`,
    );
  }
  if (found.length === 1) return first;
  const lines = found.map((each) => `\n  ${describeSnapshot(each, nowMs)}`).join("");
  throw new CliError(
    "usage",
    `${volume} has several diverged snapshots. Name one by its id:${lines}`,
  );
}

/** The last snapshot that is not later than `atMs`. Times count in whole seconds, as they are shown. */
export function chooseSnapshotByTime({ volume, snapshots, nowMs }: Choices, atMs: number) {
  const time = formatLocalTime(atMs, nowMs);
  const dated = snapshots.map((snapshot) => ({
    snapshot,
    atMs: Date.parse(snapshot.at),
    isDatedAhead: isFarAhead(Date.parse(snapshot.at), nowMs),
  }));
  const earlier = selectUntil(dated, atMs).map(({ snapshot }) => snapshot);
  const last = earlier.at(-1);
  if (last === undefined) {
    const oldest = snapshots[0] ? ` The oldest is ${describeSnapshot(snapshots[0], nowMs)}.` : "";
    throw new CliError(
      "not_found",
      `${volume} has no snapshot from ${time} or earlier.${oldest} See: skein volume snapshots ${volume}`,
    );
  }
  if (!last.isAbandoned) return last;
  const current = earlier.findLast(({ isAbandoned }) => !isAbandoned);
  const other = current
    ? ` The current data descends from ${describeSnapshot(current, nowMs)}.`
    : "";
  throw new CliError(
    "conflict",
    `The closest to ${time} is ${describeSnapshot(last, nowMs)}, which a failover or restore has abandoned.${other} Choose with --snapshot ID.`,
  );
}
