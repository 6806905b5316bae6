import { CodedError } from "../../lib/index.ts";

/** What a command ends with when it is not the daemon that refuses. */
export class CliError extends CodedError<
  | "usage"
  | "no_quorum"
  | "forbidden"
  | "not_found"
  | "conflict"
  | "not_placeable"
  | "failed"
  | "interrupted"
  | "timed_out"
  | "unreachable",
  // The message already names what the user may have meant.
  "has_suggestion"
> {}
