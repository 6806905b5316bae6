import { CodedError } from "../../lib/index.ts";

/** A failure of an upgrade or rollback of Skein itself. */
export class UpgradeError extends CodedError<
  "invalid" | "conflict" | "not_found" | "unreachable"
> {}
