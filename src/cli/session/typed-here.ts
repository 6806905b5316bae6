import { quoted } from "../../lib/index.ts";

/** By which options a command was told whom to ask, and about which files. */
export type Asked = {
  readonly host?: string;
  readonly context?: string;
  readonly tokenFile?: string;
  /** The words that have chosen a Compose file and its namespace. */
  readonly project?: readonly string[];
};

/**
 * A command that a message suggests follows a colon, a comma or a bracket. A command to run on another
 * node is written between backticks instead, so that it gets no `--host`.
 */
const given = /(?<=[:;,] |\()skein (?=[a-z])/g;

/**
 * One that reads a Compose file, and names none itself, nor a namespace. Behind a place in that
 * file ours stand between backticks: any other is the file's own text.
 */
const ofFile =
  /(?<=: |`)skein (?<!:\d+:\d+: .*: skein )(?=(?:up|once|build|convert)\b(?![^`\n]* (?:-[fn]|--env-file|--profile) ))/g;

/**
 * A message whose commands work as typed where this one was: whoever has named a node with `--host`
 * or `--context`, or a file with `-f`, has to name it again.
 */
export function typedHere(text: string, { host, context, tokenFile, project = [] }: Asked): string {
  if (host === undefined && context === undefined) return withOptions(text, ofFile, project);
  const options = { "--host": host, "--context": context, "--token-file": tokenFile };
  const words = Object.entries(options).flatMap(([option, value]) =>
    value === undefined ? [] : [option, value],
  );
  return withOptions(withOptions(text, ofFile, [...words, ...project]), given, words);
}

/** The same for a note on a habit, whose commands stand between backticks. */
export function notedHere(
  note: string,
  cluster: readonly string[],
  project: readonly string[],
): string {
  return withOptions(
    withOptions(note, ofFile, [...cluster, ...project]),
    /(?<=`)skein (?=[a-z])/g,
    cluster,
  );
}

/** The options that choose the same files and namespace again. */
export function projectWords(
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
    isCited(text, offset) || /^(?:daemon|ctx)\b/.test(text.slice(offset + start.length))
      ? start
      : `${start}${words.map(quoted).join(" ")} `,
  );
}

/** What stands between quotation marks is somebody's own text, or what a program has printed. */
function isCited(text: string, offset: number): boolean {
  const from = text.lastIndexOf("\n", offset) + 1;
  const [line = ""] = text.slice(from).split("\n", 1);
  return line
    .matchAll(/"(?:[^"\\]|\\.)*"/g)
    .some(({ 0: cited, index }) => from + index < offset && offset < from + index + cited.length);
}
