// Translates native errors.

import {
  hasReason,
  isProblemCode,
  type ProblemCode,
  RateLimitError,
} from "../../../api/contract/problem.ts";
import { codeOf, messageOf } from "../../../lib/index.ts";
import { StatusError, type StatusReason } from "../status.ts";

const reasons: Readonly<Record<ProblemCode, StatusReason>> = {
  invalid: "Invalid",
  unauthorized: "Unauthorized",
  forbidden: "Forbidden",
  not_found: "NotFound",
  conflict: "Conflict",
  port_taken: "Invalid",
  quota_exceeded: "Forbidden",
  name_taken: "Conflict",
  too_large: "RequestEntityTooLarge",
  busy: "TooManyRequests",
  internal: "InternalError",
  queued: "ServiceUnavailable",
  no_quorum: "ServiceUnavailable",
  unreachable: "ServiceUnavailable",
  timed_out: "Timeout",
};

export function toStatusError(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  if (hasReason(error, "disruption_budget")) {
    const causes = [{ reason: "DisruptionBudget", message: error.message }];
    return new StatusError("TooManyRequests", error.message, { causes });
  }
  if (error instanceof RateLimitError) {
    const { message, retryAfterSeconds } = error;
    return new StatusError("TooManyRequests", message, { retryAfterSeconds });
  }
  const code = codeOf(error);
  return new StatusError(isProblemCode(code) ? reasons[code] : "InternalError", messageOf(error));
}
