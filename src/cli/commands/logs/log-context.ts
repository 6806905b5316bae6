// The options of `skein logs --grep` for the lines around a match.

import { maxContextLines } from "../../../api/contract/index.ts";
import { CliError } from "../../session/cli-error.ts";
import type { LogQuery } from "./log-sources.ts";

export type ContextOptions = {
  readonly grep?: string;
  readonly access?: boolean;
  readonly allNamespaces?: boolean;
  readonly beforeContext?: string;
  readonly afterContext?: string;
  readonly contextLines?: string;
};

/** As in grep, the option for one side overrides `-C`. `names` are the command's arguments. */
export function parseContext(
  options: ContextOptions,
  names: readonly string[],
): Pick<LogQuery, "before" | "after"> {
  const count = names.find((name) => /^\d+$/.test(name));
  if (options.grep && options.allNamespaces && count !== undefined) {
    throw new CliError(
      "usage",
      `-A means all namespaces here. For the lines after a match, write --after-context ${count}`,
    );
  }
  const both = parseCount("-C", options.contextLines);
  const before = parseCount("-B", options.beforeContext) ?? both;
  const after = parseCount("--after-context", options.afterContext) ?? both;
  if (before === undefined && after === undefined) return {};
  if (options.access)
    throw new CliError("usage", "Access logs have no context lines: search with --grep alone");
  if (!options.grep)
    throw new CliError("usage", "Context lines surround the matches of a search: add --grep TEXT");
  return { before: before ?? 0, after: after ?? 0 };
}

function parseCount(flag: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  if (/^\d+$/.test(text) && Number(text) <= maxContextLines) return Number(text);
  throw new CliError(
    "usage",
    `${flag} takes a whole number from 0 to ${maxContextLines}, not "${text}". Write for example ${flag} 3`,
  );
}
