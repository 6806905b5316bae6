import { invalidDuration, parseDuration } from "../../lib/units.ts";
import { CliError } from "./cli-error.ts";

/** Parses a duration flag into milliseconds. @throws CliError `usage` */
export function parseDurationFlag(flag: string, text: string): number {
  const ms = parseDuration(text);
  if (ms === undefined) throw new CliError("usage", invalidDuration(flag, text));
  return ms;
}
