import { CliError } from "./cli-error.ts";
import type { Session } from "./session.ts";

/** Parses `-e NAME=VALUE`, or `-e NAME` for the local value. Warns if that is unset. */
export function parseEnvFlags(
  pairs: readonly string[],
  { environment, note }: Pick<Session, "environment" | "note">,
): Record<string, string> {
  const variables: Record<string, string> = {};
  for (const pair of pairs) {
    const equals = pair.indexOf("=");
    const name = equals < 0 ? pair : pair.slice(0, equals);
    if (name === "")
      throw new CliError(
        "usage",
        "-e takes NAME=VALUE, and NAME is missing. Add the variable's name",
      );
    const value = equals < 0 ? environment[name] : pair.slice(equals + 1);
    if (value !== undefined) variables[name] = value;
    else note(`The variable ${name} is not set here, so the command does not get it.\n`);
  }
  return variables;
}
