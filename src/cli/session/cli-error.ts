import { CodedError, codeOf } from "../../lib/index.ts";

/** An error raised by the CLI itself, as opposed to one returned by the daemon. */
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

/** For the `catch` of a lookup whose object may not exist. */
export function ignoreNotFound(error: unknown): undefined {
  if (codeOf(error) !== "not_found") throw error;
}
