// Classifies errors from starting a container as task failures.

import { CodedError, messageOf } from "../lib/index.ts";
import { failureSchema, type TaskFailure } from "../model/reasons/schemas.ts";

/** The kernel's text for ENOSPC, which the engine passes on in the error of any request. */
const noSpace = /no space left on device/i;

/** Converts an error from the runtime or a prestart hook, keeping its reason code. */
export function toStartFailure(error: unknown): TaskFailure {
  const message = messageOf(error);
  const { reason = "start_failed", details = {} } = error instanceof CodedError ? error : {};
  const isFull = reason === "start_failed" && noSpace.test(message);
  const parsed = failureSchema.safeParse({
    reason: isFull ? "no_space" : reason,
    message,
    details,
  });
  return parsed.data ?? { reason: "start_failed", message, details: {} };
}
