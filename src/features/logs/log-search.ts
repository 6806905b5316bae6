// Filters a container's log by text and time, in bounded memory.

import type { ContainerLogLine } from "../../agent/runtime/index.ts";
import { lineMatcher } from "../../api/contract/index.ts";
import type { TaskLogOptions } from "./log-handlers.ts";

type Search = Pick<TaskLogOptions, "follow" | "tail" | "match" | "untilMs">;
/** Reads a container's log from the start. */
type Read = (options: { readonly follow: boolean }) => AsyncIterable<ContainerLogLine>;

export function isSearch({ match, untilMs }: Search): boolean {
  return match !== undefined || untilMs !== undefined;
}

/**
 * Yields the matching lines; `tail` counts matches. With `tail` the log is read twice, since
 * buffering the matches could take unbounded memory.
 */
export async function* searchLog(read: Read, search: Search): AsyncIterable<ContainerLogLine> {
  const { follow, tail, match = "", untilMs = Number.POSITIVE_INFINITY } = search;
  const matches = lineMatcher(match);
  async function* readMatches(options: {
    readonly follow: boolean;
  }): AsyncIterable<ContainerLogLine> {
    for await (const line of read(options)) {
      if (line.timeMs <= untilMs && matches(line.text)) yield line;
    }
  }
  if (tail === undefined) return yield* readMatches({ follow });
  const { count, lastLeftOut } = await findTailStart(readMatches({ follow: false }), tail);
  let remaining = follow ? Number.POSITIVE_INFINITY : Math.min(count, tail);
  if (remaining === 0) return;
  const nextPosition = trackPositions();
  let skipThrough = lastLeftOut;
  for await (const line of readMatches({ follow })) {
    if (skipThrough !== undefined && !isAfter(nextPosition(line), skipThrough)) continue;
    skipThrough = undefined;
    yield line;
    remaining -= 1;
    if (remaining === 0) return;
  }
}

/**
 * A position that survives log rotation: a timestamp, and the ordinal among the lines that share
 * it.
 */
type Position = { readonly timeMs: number; readonly nth: number };

/**
 * Assigns positions to successive lines. A line with an earlier timestamp counts under the previous
 * one.
 */
function trackPositions(): (line: ContainerLogLine) => Position {
  let last: Position = { timeMs: Number.NEGATIVE_INFINITY, nth: 0 };
  return ({ timeMs }) => {
    last = timeMs > last.timeMs ? { timeMs, nth: 0 } : { ...last, nth: last.nth + 1 };
    return last;
  };
}

function isAfter(a: Position, b: Position): boolean {
  return a.timeMs === b.timeMs ? a.nth > b.nth : a.timeMs > b.timeMs;
}

/** Counts the lines, and finds the position just before the last `tail`. */
async function findTailStart(lines: AsyncIterable<ContainerLogLine>, tail: number) {
  const nextPosition = trackPositions();
  const ring: Position[] = [];
  let count = 0;
  for await (const line of lines) {
    ring[count % (tail + 1)] = nextPosition(line);
    count += 1;
  }
  return { count, lastLeftOut: count > tail ? ring[count % (tail + 1)] : undefined };
}
