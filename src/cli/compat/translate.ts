// Translates a Docker, Compose, Swarm, kubectl or Nomad command line to a Skein command or a hint.

import type { Command } from "commander";
import { shellQuoteIfNeeded } from "../../lib/index.ts";
import type { CompatAlias } from "../hints/alias.ts";
import { commandPath, findOption, resolveCommand } from "../session/command-tree.ts";
import { addTargetArguments, asUserText } from "../session/qualify-commands.ts";
import { type AliasMatch, createIdentityAlias, matchAlias } from "./match-alias.ts";
import {
  expandForShell,
  expandReplacement,
  isLiteralWord,
  matchWord,
  parseAliasPattern,
} from "./pattern.ts";
import { compose } from "./table/compose.ts";
import { aliasTables } from "./table/tools.ts";
import { splitFlags, type TranslatedFlag, translateFlag } from "./translate-flags.ts";

export type Translation =
  | {
      readonly kind: "run";
      readonly argv: readonly string[];
      readonly workloadKind?: string | undefined;
    }
  | { readonly kind: "hint"; readonly text: string; readonly suggestion?: CommandSuggestion };

/** The closest Skein command according to the table, before its names are resolved. */
export type CommandSuggestion = {
  readonly command: Command;
  readonly argv: readonly string[];
  readonly notes: readonly string[];
  /** Arguments that the suggestion omits. One of them may name the target service. */
  readonly dropped: readonly string[];
  /** The whole command, quoted for a shell. */
  readonly line: string;
  /** The command without its arguments. */
  readonly start: string;
  /** `skein` with the flags that select the same cluster. */
  readonly prefix: string;
};

/** A command line, parsed up to the command name. */
type Line = {
  /** For example `docker compose`. Empty if no tool is named. */
  readonly tool: string;
  readonly before: readonly TranslatedFlag[];
  readonly words: readonly string[];
};

/** An alias with a flag or file extension takes precedence over a native command of that name. */
const distinctivePattern = / -|\.[a-z]/;

const namespaceFlags = /^(?:-n|-p|--namespace|--project-name)$/;
const fileFlags = /^(?:-f|--file|--env-file|--profile)$/;
const clusterFlags = /^(?:-H|--(?:host|token-file|context|kubeconfig))$/;

/** Translates a command line. Returns undefined if no alias matches. */
export function translateCommandLine(
  program: Command,
  argv: readonly string[],
): Translation | undefined {
  const line = parseLine(program, { tool: "", before: [], words: argv });
  const { tool, before, words } = line;
  if (words.length === 0) return translateBareTool(line);
  const aliases = aliasTables.flatMap(({ names, aliases }) =>
    tool === "" || names.includes(tool) ? aliases : [],
  );
  const matches = aliases
    .flatMap((alias) => matchAlias(program, alias, words) ?? [])
    .sort((left, right) => right.weight - left.weight);
  const command = resolveCommand(program, words);
  const isNative = command.commands.length === 0;
  const native = isNative ? matchAlias(program, createIdentityAlias(command), words) : undefined;
  const isUnderstood = (match: AliasMatch) => match.flags.every(({ kind }) => kind !== "unknown");
  if (isNative && tool === "") {
    // Do not mistake a typo in a native command for another tool's syntax.
    const distinctive = matches.filter(({ alias }) => distinctivePattern.test(alias.pattern));
    const match = [...distinctive, ...(native ? [native] : matches)].find(isUnderstood);
    // Commander would blame the first unknown flag, even if it has an alias.
    const hasAliasedFlag = native?.flags.some(({ kind }) => kind !== "own" && kind !== "unknown");
    const likely = match ?? distinctive[0] ?? (hasAliasedFlag ? native : undefined);
    return likely && translateMatch(likely, before);
  }
  const match =
    matches.find((each) => each.alias.kind !== "same" || isUnderstood(each)) ??
    matches[0] ??
    native;
  if (match !== undefined)
    return translateMatch(match, [...before, ...projectScopeFlags(tool, match)]);
  const forms = listForms(aliases, words, commandPath(command).length);
  if (forms !== undefined || tool === "") return forms;
  // Let commander report what is wrong with the rest.
  return rejectFlags(before) ?? { kind: "run", argv: [...wordsOf(before), ...words] };
}

/** Adds `--here` to Compose commands, which must not reach beyond their project. */
function projectScopeFlags(
  tool: string,
  { alias, command }: AliasMatch,
): readonly TranslatedFlag[] {
  const isAboutProject =
    command.registeredArguments.some((each) => /^(?:SERVICE|OBJECT)/.test(each.name())) ||
    ["job", "cron", "volume"].includes(command.parent?.name() ?? "");
  const isConfined =
    alias.replacement?.includes("--here") || findOption(command, "--file") !== undefined;
  return compose.names.includes(tool) && isAboutProject && !isConfined
    ? [{ kind: "own", name: "--here", words: ["--here"] }]
    : [];
}

function parseLine(program: Command, { tool, before, words }: Line): Line {
  const { operands, flags } = splitFlags(words, { command: program, flagsUntil: 1 });
  const all = [...before, ...flags.map((flag) => translateFlag(program, flag))];
  const longer = `${tool} ${operands[0]}`.trim();
  return aliasTables.some(({ names }) => names.includes(longer))
    ? parseLine(program, { tool: longer, before: all, words: operands.slice(1) })
    : { tool, before: all, words: operands };
}

function translateBareTool({ tool, before }: Line): Translation | undefined {
  if (before.some(({ name }) => name === "-v")) return { kind: "run", argv: ["version"] };
  return tool === "" ? undefined : { kind: "run", argv: wordsOf(before) };
}

function translateMatch(
  { alias, command, captured, flags: given, workloadKind }: AliasMatch,
  leading: readonly TranslatedFlag[],
): Translation {
  if (alias.kind === "none") return withTargetFlags(hint([alias.note]), [...leading, ...given]);
  const path = commandPath(command);
  // Compose also accepts `--dry-run` before the command; Skein only after it.
  const isTaken = ({ kind, name }: TranslatedFlag) =>
    kind === "none" && findOption(command, name)?.required === false;
  const before = leading.filter((flag) => !isTaken(flag));
  const flags = [
    ...leading.filter(isTaken).map(({ name }) => translateFlag(command, { name })),
    ...given,
  ];
  const kept = alias.kind === "near" ? flags.filter((flag) => carriesOver(flag, alias)) : flags;
  const usesPForPorts = findOption(command, "--publish") !== undefined;
  const refusal =
    rejectFlags(before) ??
    rejectFlags(kept, path) ??
    rejectConflictingNamespaces(captured, [...before, ...(usesPForPorts ? [] : kept)]);
  if (refusal !== undefined) return withTargetFlags(refusal, [...before, ...kept]);
  const isRepeated = ({ kind, words }: TranslatedFlag) =>
    kind === "near" && kept.some((each) => each.kind === "own" && each.name === words.join(" "));
  const start = [...wordsOf(before), ...path, ...wordsOf(kept.filter((flag) => !isRepeated(flag)))];
  const rest = alias.replacement.split(" ").slice(path.length);
  const notes = [
    ...(alias.kind === "near" ? [alias.note] : []),
    ...notesOf([...before, ...kept]),
  ].map((note) => qualifyNote(note, [...before, ...flags]));
  const argv = [...start, ...expandReplacement(rest, captured)];
  if (notes.length === 0) return { kind: "run", argv, workloadKind };
  const typed = (words: readonly string[]) => ["skein", ...words.map(shellQuoteIfNeeded)].join(" ");
  const line = `${typed(start)} ${asUserText(expandForShell(rest, captured).join(" "))}`.trimEnd();
  const prefix = typed(wordsOf([...before, ...kept].filter(({ name }) => clusterFlags.test(name))));
  const namesNone = alias.replacement.includes("ARGS") || alias.pattern.includes("create");
  const dropped = namesNone ? [] : (captured["ARGS"] ?? []);
  const suggestion = { command, argv, notes, dropped, line, start: typed(start), prefix };
  return { kind: "hint", text: formatSuggestion(notes, [line]), suggestion };
}

/** Adds the user's cluster and project flags to the commands in a hint. */
function withTargetFlags(translation: Translation, flags: readonly TranslatedFlag[]): Translation {
  return translation.kind === "hint" ? hint([qualifyNote(translation.text, flags)]) : translation;
}

function qualifyNote(note: string, flags: readonly TranslatedFlag[]): string {
  const select = (names: RegExp) =>
    wordsOf(flags.filter(({ words }) => names.test(words[0] ?? "")));
  const project = [...select(namespaceFlags), ...select(fileFlags)];
  return addTargetArguments(note, { cluster: select(clusterFlags), project });
}

export function formatSuggestion(notes: readonly string[], lines: readonly string[]): string {
  const suggested = lines.length === 0 ? [] : [`Closest equivalent: ${lines.join(" && ")}`];
  return [...notes, ...suggested].join("\n");
}

/** Whether a flag is kept in a suggestion. Most are meaningless or differ on another command. */
function carriesOver(
  { kind, name, words }: TranslatedFlag,
  { pattern, replacement = "" }: CompatAlias,
): boolean {
  if (kind === "unknown" || words.includes("--yes")) return false;
  const dropsArguments = pattern.includes("ARGS") && !replacement.includes("ARGS");
  return (
    !dropsArguments || /^(?:-n|-H|--(?:namespace|host|token-file|context|kubeconfig))$/.test(name)
  );
}

/** Rejects unsupported flags. Dropping one could widen a command's effect, so none is suggested. */
function rejectFlags(
  flags: readonly TranslatedFlag[],
  path: readonly string[] = [],
): Translation | undefined {
  const refused = flags.filter(({ kind }) => kind === "none");
  if (refused.length > 0) return hint(notesOf(refused));
  const unknown = flags.find(({ kind }) => kind === "unknown");
  const replacement = ["skein", ...path].join(" ");
  return (
    unknown &&
    hint([
      `\`${replacement}\` does not support this use of ${unknown.name}. See: ${replacement} --help`,
    ])
  );
}

function rejectConflictingNamespaces(
  captured: AliasMatch["captured"],
  flags: readonly TranslatedFlag[],
): Translation | undefined {
  const named = flags
    .filter(({ words }) => namespaceFlags.test(words[0] ?? ""))
    .flatMap(({ words }) => words.slice(1));
  const [first, other] = new Set([...(captured["STACK"] ?? []), ...named]);
  return other === undefined
    ? undefined
    : hint([
        `A project, a stack and a namespace are the same: name ${first} or ${other}, not both.`,
      ]);
}

/** Lists the aliases that share a longer prefix with the words than any native command. */
function listForms(
  aliases: readonly CompatAlias[],
  words: readonly string[],
  ownDepth: number,
): Translation | undefined {
  const matchDepth = ({ pattern }: CompatAlias) =>
    [...parseAliasPattern(pattern).words, ""].findIndex(
      (word, at) => !isLiteralWord(word) || !matchWord(word, words[at] ?? ""),
    );
  const depth = Math.max(...aliases.map(matchDepth));
  if (depth <= ownDepth) return undefined;
  const commonPrefix = words.slice(0, depth);
  const candidates = aliases.filter((alias) => matchDepth(alias) === depth);
  const working = candidates.filter(({ kind }) => kind === "same");
  const forms = (working.length > 0 ? working : candidates).map(({ pattern }) =>
    [
      ...commonPrefix,
      ...pattern
        .replace(/\|[\w-]+/g, "")
        .split(" ")
        .slice(depth),
    ].join(" "),
  );
  return hint([
    `"${commonPrefix.join(" ")}" is supported in these forms:`,
    ...new Set(forms.map((form) => `  ${form}`)),
  ]);
}

function wordsOf(flags: readonly TranslatedFlag[]): readonly string[] {
  return flags.flatMap(({ words }) => words);
}

function notesOf(flags: readonly TranslatedFlag[]): readonly string[] {
  return flags.flatMap(({ name, note }) => (note === undefined ? [] : `${name}: ${note}`));
}

function hint(lines: readonly string[]): Translation {
  return { kind: "hint", text: lines.join("\n") };
}
