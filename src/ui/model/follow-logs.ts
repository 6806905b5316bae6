// Follows task logs for the UIs, and reconnects without duplicating lines.

import type { LogEntry } from "../../api/contract/index.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import type { LogBuffer } from "./log-buffer.ts";
import { type Lifetime, reconnectForever } from "./retry.ts";

/** Opens a log stream, starting with the last lines or at `since`. */
export type OpenLogStream = (request: {
  readonly since: string | undefined;
  readonly signal: AbortSignal;
}) => AsyncIterable<LogEntry>;

export type LogInterruption = {
  readonly reason: string;
  /** Access was denied, so there is no retry. */
  readonly isRefused: boolean;
};

/** The search options of the request that `open` sends. */
export type LogSearch = {
  readonly filter?: string | undefined;
  readonly upTo?: string | undefined;
  readonly around?: string | undefined;
};

/**
 * Fills `lines` until `signal` aborts, or a search with `upTo` or `around` is complete. `onUpdate`
 * is called after each line and each interruption. Never rejects.
 */
export function followLogs(
  open: OpenLogStream,
  lines: LogBuffer,
  onUpdate: (interruption?: LogInterruption) => void,
  { filter, upTo, around, ...lifetime }: Lifetime & LogSearch,
): Promise<void> {
  const ended = new AbortController();
  const isBounded = Boolean(upTo || around);
  const resume = async () => {
    const newest = new Map(lines.all.map((line) => [sourceOf(line), line.time]));
    for await (const entry of open({ since: lines.all.at(-1)?.time, signal: lifetime.signal })) {
      if (entry.time > (newest.get(sourceOf(entry)) ?? "")) lines.add(entry);
      onUpdate();
    }
  };
  // A search starts over, since an interrupted one may lack the earlier matches of some tasks.
  const search = async () => {
    let isFirst = true;
    for await (const entry of open({ since: undefined, signal: lifetime.signal })) {
      if (isFirst) lines.clear();
      isFirst = false;
      lines.add(entry);
      onUpdate();
    }
    if (!isBounded || lifetime.signal.aborted) return;
    lines.isComplete = true;
    ended.abort();
    onUpdate();
  };
  const onEnd = (error: unknown) => {
    if (codeOf(error) === "forbidden") ended.abort();
    onUpdate({ reason: messageOf(error), isRefused: ended.signal.aborted });
  };
  if (lines.isComplete) ended.abort();
  const signal = AbortSignal.any([lifetime.signal, ended.signal]);
  return reconnectForever(filter || isBounded ? search : resume, onEnd, { ...lifetime, signal });
}

function sourceOf({ namespace, task, node }: LogEntry): string {
  return `${namespace}/${task}@${node}`;
}
