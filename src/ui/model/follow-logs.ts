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

/**
 * Fills `lines` until `signal` aborts. `onUpdate` is called after each line and each interruption.
 * Never rejects.
 */
export function followLogs(
  open: OpenLogStream,
  lines: LogBuffer,
  onUpdate: (interruption?: LogInterruption) => void,
  lifetime: Lifetime,
): Promise<void> {
  const attempt = async () => {
    const newest = new Map(lines.all.map((line) => [sourceOf(line), line.time]));
    for await (const entry of open({ since: lines.all.at(-1)?.time, signal: lifetime.signal })) {
      if (entry.time > (newest.get(sourceOf(entry)) ?? "")) lines.add(entry);
      onUpdate();
    }
  };
  const refused = new AbortController();
  const onEnd = (error: unknown) => {
    if (codeOf(error) === "forbidden") refused.abort();
    onUpdate({ reason: messageOf(error), isRefused: refused.signal.aborted });
  };
  const signal = AbortSignal.any([lifetime.signal, refused.signal]);
  return reconnectForever(attempt, onEnd, { ...lifetime, signal });
}

function sourceOf({ namespace, task, node }: LogEntry): string {
  return `${namespace}/${task}@${node}`;
}
