import { CliError } from "../../session/cli-error.ts";

/** A local port and the task port that it forwards to. A `local` of 0 picks a free port. */
export type PortPair = { readonly local: number; readonly remote: number };

/** Parses `8080:80`, `80` for both, or `:80`. */
export function parsePortPair(text: string): PortPair {
  const [, first, second] = /^(?:(\d{0,5}):)?(\d{1,5})$/.exec(text) ?? [];
  const remote = Number(second);
  const local = first === undefined ? remote : Number(first);
  if (remote >= 1 && remote <= 65_535 && local <= 65_535) return { local, remote };
  throw new CliError(
    "usage",
    `"${text}" is not a pair of TCP ports from 1 to 65535. Write 8080:80, or 80 for both, or :80 for any free local port`,
  );
}
