// Helpers to read, build and truncate the reason fields of a task failure.

import { mask } from "./mask.ts";
import type { FailureCode, FailureDetails, TaskFailure } from "./schemas.ts";

/** The fields of a failure in a record that has them only while something is wrong. */
export type FailureFields = {
  readonly reason?: FailureCode | undefined;
  readonly details?: FailureDetails | undefined;
  readonly output?: string | undefined;
};

/** The failure that a status reports. Undefined if its message is empty. */
export function reportedFailure(
  status: (FailureFields & { readonly message?: string | undefined }) | undefined,
): TaskFailure | undefined {
  if (!status?.message) return undefined;
  const { reason = "unknown", message, details = {}, output } = status;
  return { reason, message, details, ...(output && { output }) };
}

/** A failure of which nothing but a message is known. */
export function uncodedFailure(message: string): TaskFailure {
  return { reason: "unknown", message, details: {} };
}

/** Limits every text of a failure, pending reason or warning to `maxLength` characters. */
export function truncateTexts<Item extends { readonly details?: object | undefined }>(
  item: Item,
  maxLength: number,
): Item {
  const truncate = <Fields extends object>(fields: Fields) =>
    Object.fromEntries(
      Object.entries(fields).map(([key, value]) => [
        key,
        typeof value === "string" ? value.slice(0, maxLength) : value,
      ]),
    ) as Fields;
  return { ...truncate(item), ...(item.details && { details: truncate(item.details) }) };
}

/** The message and options of an error that fails a start and has a known remedy. */
export function withRemedy(
  summary: string,
  remedy: string,
  reason: FailureCode = "start_failed",
  details: FailureDetails = {},
) {
  return [`${summary}: ${remedy}.`, { reason, details: { ...details, summary, remedy } }] as const;
}

/** Formats a hook as `post_start hook 1 (migrate)`. */
export function formatHook({ hook, hookNumber, program = mask }: FailureDetails): string {
  return `${hook} hook ${hookNumber} (${program})`;
}
