// Adds the user's `--host`, `--context` and `-f` flags to the `skein` commands in messages, so that
// they can be pasted as printed.

import { shellQuoteIfNeeded } from "../../lib/index.ts";

/** The flags that selected the cluster and the project. */
export type TargetFlags = {
  readonly host?: string;
  readonly context?: string;
  readonly tokenFile?: string;
  /** The arguments that selected the Compose files and the namespace. */
  readonly project?: readonly string[];
};

/**
 * A command that a message suggests follows a colon, a comma or a bracket. A command to run on another
 * node is written between backticks instead, so that it gets no `--host`.
 */
const suggestedCommand = /(?<=[:;,] |\()skein (?=[a-z])/g;

/**
 * Matches a command that reads a Compose file but names no file or namespace. After a file
 * position, only commands in backticks match; others are quoted from the file.
 */
const manifestCommand =
  /(?<=: |`)skein (?<!:\d+:\d+: .*: skein )(?=(?:up|once|build|convert)\b(?![^`\n]* (?:-[fn]|--env-file|--profile) ))/g;

/** Adds the flags to each suggested command in a message. */
export function qualifyCommands(
  text: string,
  { host, context, tokenFile, project = [] }: TargetFlags,
): string {
  if (host === undefined && context === undefined)
    return withOptions(text, manifestCommand, project);
  const options = { "--host": host, "--context": context, "--token-file": tokenFile };
  const words = Object.entries(options).flatMap(([option, value]) =>
    value === undefined ? [] : [option, value],
  );
  return withOptions(
    withOptions(text, manifestCommand, [...words, ...project]),
    suggestedCommand,
    words,
  );
}

/** Does the same for the note of a compatibility alias, whose commands are in backticks. */
export function qualifyAliasNote(
  note: string,
  cluster: readonly string[],
  project: readonly string[],
): string {
  return withOptions(
    withOptions(note, manifestCommand, [...cluster, ...project]),
    /(?<=`)skein (?=[a-z])/g,
    cluster,
  );
}

/** Returns the arguments that select the same files and namespace again. */
export function toProjectArguments(
  namespace: string | undefined,
  {
    file = [],
    envFile = [],
    profile = [],
  }: Partial<Record<"file" | "envFile" | "profile", readonly string[]>>,
): readonly string[] {
  return [
    ...(namespace === undefined ? [] : ["-n", namespace]),
    ...file.flatMap((each) => ["-f", each]),
    ...envFile.flatMap((each) => ["--env-file", each]),
    ...profile.flatMap((each) => ["--profile", each]),
  ];
}

function withOptions(text: string, commands: RegExp, words: readonly string[]): string {
  if (words.length === 0) return text;
  return text.replace(commands, (start, offset: number) =>
    isQuoted(text, offset) || /^(?:daemon|ctx)\b/.test(text.slice(offset + start.length))
      ? start
      : `${start}${words.map(shellQuoteIfNeeded).join(" ")} `,
  );
}

/** Whether the offset is in double quotes, which enclose user text or program output. */
function isQuoted(text: string, offset: number): boolean {
  const from = text.lastIndexOf("\n", offset) + 1;
  const [line = ""] = text.slice(from).split("\n", 1);
  return line
    .matchAll(/"(?:[^"\\]|\\.)*"/g)
    .some(
      ({ 0: quotation, index }) =>
        from + index < offset && offset < from + index + quotation.length,
    );
}
