import { hasReason } from "../../api/contract/problem.ts";
import { CliError } from "./cli-error.ts";

/** For `catch`: says so where a daemon knows no such route, or no such kind of console. */
export function refuseOldDaemon(error: unknown): never {
  const isUnknown = hasReason(error, "unknown_route") || hasReason(error, "unknown_field");
  if (!isUnknown) throw error;
  throw new CliError(
    "failed",
    "The daemon that was asked is too old for this. Ask another, or upgrade it: skein upgrade",
    { cause: error },
  );
}
