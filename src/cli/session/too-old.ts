import { codeOf, messageOf } from "../../lib/index.ts";
import { CliError } from "./cli-error.ts";

/** For `catch`: says so where a daemon knows no such route, or no such kind of console. */
export function refuseOldDaemon(error: unknown): never {
  const isUnknown =
    (codeOf(error) === "not_found" && messageOf(error).endsWith(" in this API.")) ||
    (codeOf(error) === "invalid" && messageOf(error).startsWith("kind: "));
  if (!isUnknown) throw error;
  throw new CliError(
    "failed",
    "The daemon that was asked is too old for this. Ask another, or upgrade it: skein upgrade",
    { cause: error },
  );
}
