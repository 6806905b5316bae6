import { hasReason } from "../../api/contract/problem.ts";
import { CliError } from "./cli-error.ts";

/** A `catch` handler that reports an unknown route or field as a daemon that is too old. */
export function rethrowAsOldDaemon(error: unknown): never {
  const isUnknown = hasReason(error, "unknown_route") || hasReason(error, "unknown_field");
  if (!isUnknown) throw error;
  throw new CliError(
    "failed",
    "The daemon is too old for this command. Connect to another node, or upgrade it: skein upgrade",
    { cause: error },
  );
}
