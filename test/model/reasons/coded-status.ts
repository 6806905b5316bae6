import type { FailureFields } from "../../../src/model/reasons/failure.ts";
import {
  parseLegacyFailure,
  parseLegacyHealth,
} from "../../../src/model/reasons/legacy/failures.ts";

type Status = FailureFields & { readonly message?: string | undefined; readonly health?: string };

/** Adds the reason fields that an agent reports, so that a test need give only a message. */
export function withFailureCode<Item extends Status>(status: Item): Item {
  if (status.reason !== undefined || !status.message) return status;
  const parse = status.health === "unhealthy" ? parseLegacyHealth : parseLegacyFailure;
  return { ...status, ...parse(status.message) };
}
