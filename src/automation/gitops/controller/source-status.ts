// The transitions of a source's status. Every text and list in it is bounded here.

import { messageOf } from "../../../lib/index.ts";
import type {
  SourceStatus,
  SyncTarget,
  SyncTrigger,
} from "../../../model/state/automation/source.ts";
import { RenderError } from "../render/rendered.ts";
import type { SyncResult } from "../sync/sync-request.ts";

export type PlannedSync = { readonly target: SyncTarget; readonly trigger: SyncTrigger };
export type SyncedCommit = SyncResult & { readonly subject: string };

const maxHistory = 10;
const maxChanges = 20;
const maxWarnings = 50;
const maxLineLength = 400;
const maxMessageLength = 2_000;

export function withSuccess(
  { attempt: _attempt, failure: _failure, ...status }: SourceStatus,
  { target, trigger }: PlannedSync,
  result: SyncedCommit,
  atMs: number,
): SourceStatus {
  const subject = result.subject.slice(0, maxLineLength);
  const changes = truncateLines(
    result.changes.map(({ action, resource }) => `${action} ${resource}`),
    maxChanges,
  );
  const entries =
    changes.length > 0 ? [{ commit: target.commit, subject, atMs, trigger, changes }] : [];
  return {
    ...status,
    synced: { ...target, subject, atMs, warnings: truncateLines(result.warnings, maxWarnings) },
    inventory: result.inventory,
    history: [...entries, ...(status.history ?? [])].slice(0, maxHistory),
  };
}

export function withFailure(
  status: SourceStatus,
  target: SyncTarget,
  error: unknown,
  nowMs: number,
): SourceStatus {
  const failure = { ...target, ...describeFailure(error, status.failure?.sinceMs ?? nowMs) };
  return { ...status, failure: { ...failure, isPermanent: isPermanent(error) } };
}

export function withPollFailure(
  status: SourceStatus,
  generation: number,
  error: string,
  nowMs: number,
): SourceStatus {
  return {
    ...status,
    pollFailure: { generation, ...describeFailure(error, status.pollFailure?.sinceMs ?? nowMs) },
  };
}

/** A request that arrived after the one that was served stays. */
export function withoutRequest(status: SourceStatus, served: number | undefined): SourceStatus {
  const { request, ...rest } = status;
  return request === served ? rest : status;
}

/** Whether the same commit and settings would fail again. */
export function isPermanent(error: unknown): boolean {
  return error instanceof RenderError && ["render_failed", "too_large"].includes(error.code);
}

function describeFailure(error: unknown, sinceMs: number) {
  return { message: messageOf(error).slice(0, maxMessageLength), sinceMs };
}

function truncateLines(lines: readonly string[], maxLines: number): string[] {
  const kept = lines.slice(0, maxLines).map((line) => line.slice(0, maxLineLength));
  return lines.length > maxLines ? [...kept, `and ${lines.length - maxLines} more`] : kept;
}
