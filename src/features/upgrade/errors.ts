import { CodedError } from "../../lib/index.ts";

export class UpgradeError extends CodedError<
  "invalid" | "conflict" | "not_found" | "unreachable"
> {}
