// Follows task logs for the UIs, and reconnects without duplicating lines.

import type { LogEntry } from "../../api/contract/index.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import type { LogLines } from "./log-lines.ts";
import { keepTrying, type Lasting } from "./retry.ts";

/** Opens a log stream, starting with the last lines or at `since`. */
export type LogsPort = (asked: {
  readonly since: string | undefined;
  readonly signal: AbortSignal;
}) => AsyncIterable<LogEntry>;

export type LogsBreak = {
  readonly reason: string;
  /** Access was denied, so there is no retry. */
  readonly isRefused: boolean;
};

/**
 * Fills `lines` until `signal` aborts. `onUpdate` is called after each line and each interruption.
 * Never rejects.
 */
export function followLogs(
  open: LogsPort,
  lines: LogLines,
  tell: (broken?: LogsBreak) => void,
  lasting: Lasting,
): Promise<void> {
  const attempt = async () => {
    const newest = new Map(lines.all.map((line) => [sourceOf(line), line.time]));
    for await (const entry of open({ since: lines.all.at(-1)?.time, signal: lasting.signal })) {
      if (entry.time > (newest.get(sourceOf(entry)) ?? "")) lines.add(entry);
      tell();
    }
  };
  const refused = new AbortController();
  const onEnd = (error: unknown) => {
    if (codeOf(error) === "forbidden") refused.abort();
    tell({ reason: messageOf(error), isRefused: refused.signal.aborted });
  };
  const signal = AbortSignal.any([lasting.signal, refused.signal]);
  return keepTrying(attempt, onEnd, { ...lasting, signal });
}

function sourceOf({ namespace, task, node }: LogEntry): string {
  return `${namespace}/${task}@${node}`;
}
