// Translates a Docker, Compose, Swarm, kubectl or Nomad command line to a Skein command or a hint.

import type { Command } from "commander";
import { quoted } from "../../lib/index.ts";
import type { Habit } from "../hints/habit.ts";
import { commandAt, optionOf, pathOf } from "../session/command-tree.ts";
import { notedHere } from "../session/typed-here.ts";
import { type Fit, fitOf, ownHabit } from "./fit.ts";
import { type OurFlag, ourFlag, readWords } from "./given-flags.ts";
import { filled, filledForShell, isSpeltOut, matchWord, patternOf } from "./pattern.ts";
import { compose } from "./table/compose.ts";
import { tools } from "./table/tools.ts";

export type Translation =
  | { readonly kind: "run"; readonly argv: readonly string[] }
  | { readonly kind: "hint"; readonly text: string; readonly offer?: Offer };

/** The closest Skein command according to the table, before its names are resolved. */
export type Offer = {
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
  readonly whom: string;
};

/** A command line, parsed up to the command name. */
type Line = {
  /** For example `docker compose`. Empty if no tool is named. */
  readonly tool: string;
  readonly before: readonly OurFlag[];
  readonly words: readonly string[];
};

/** An alias with a flag or file extension takes precedence over a native command of that name. */
const telltale = / -|\.[a-z]/;

const ofNamespace = /^(?:-n|-p|--namespace|--project-name)$/;
const ofFiles = /^(?:-f|--file|--env-file|--profile)$/;
const ofCluster = /^(?:-H|--(?:host|token-file|context|kubeconfig))$/;

/** Translates a command line. Returns undefined if no alias matches. */
export function translate(program: Command, argv: readonly string[]): Translation | undefined {
  const line = lineOf(program, { tool: "", before: [], words: argv });
  const { tool, before, words } = line;
  if (words.length === 0) return withoutCommand(line);
  const habits = tools.flatMap(({ names, habits }) =>
    tool === "" || names.includes(tool) ? habits : [],
  );
  const fits = habits
    .flatMap((habit) => fitOf(program, habit, words) ?? [])
    .sort((left, right) => right.weight - left.weight);
  const command = commandAt(program, words);
  const isOurs = command.commands.length === 0;
  const own = isOurs ? fitOf(program, ownHabit(command), words) : undefined;
  const isUnderstood = (fit: Fit) => fit.flags.every(({ kind }) => kind !== "unknown");
  if (isOurs && tool === "") {
    // Do not mistake a typo in a native command for another tool's syntax.
    const marked = fits.filter(({ habit }) => telltale.test(habit.typed));
    const fit = [...marked, ...(own ? [own] : fits)].find(isUnderstood);
    // Commander would blame the first unknown flag, even if it has an alias.
    const isHalfKnown = own?.flags.some(({ kind }) => kind !== "own" && kind !== "unknown");
    const likely = fit ?? marked[0] ?? (isHalfKnown ? own : undefined);
    return likely && translationOf(likely, before);
  }
  const fit =
    fits.find((each) => each.habit.kind !== "same" || isUnderstood(each)) ?? fits[0] ?? own;
  if (fit !== undefined) return translationOf(fit, [...before, ...confinement(tool, fit)]);
  const forms = formsOf(habits, words, pathOf(command).length);
  if (forms !== undefined || tool === "") return forms;
  // Let commander report what is wrong with the rest.
  return objection(before) ?? { kind: "run", argv: [...wordsOf(before), ...words] };
}

/** Adds `--here` to Compose commands, which must not reach beyond their project. */
function confinement(tool: string, { habit, command }: Fit): readonly OurFlag[] {
  const isAboutProject =
    command.registeredArguments.some((each) => /^(?:SERVICE|OBJECT)/.test(each.name())) ||
    ["job", "cron", "volume"].includes(command.parent?.name() ?? "");
  const isConfined = habit.ours?.includes("--here") || optionOf(command, "--file") !== undefined;
  return compose.names.includes(tool) && isAboutProject && !isConfined
    ? [{ kind: "own", name: "--here", words: ["--here"] }]
    : [];
}

function lineOf(program: Command, { tool, before, words }: Line): Line {
  const { operands, flags } = readWords(words, { command: program, flagsUntil: 1 });
  const all = [...before, ...flags.map((flag) => ourFlag(program, flag))];
  const longer = `${tool} ${operands[0]}`.trim();
  return tools.some(({ names }) => names.includes(longer))
    ? lineOf(program, { tool: longer, before: all, words: operands.slice(1) })
    : { tool, before: all, words: operands };
}

function withoutCommand({ tool, before }: Line): Translation | undefined {
  if (before.some(({ name }) => name === "-v")) return { kind: "run", argv: ["version"] };
  return tool === "" ? undefined : { kind: "run", argv: wordsOf(before) };
}

function translationOf(
  { habit, command, captured, flags: given }: Fit,
  leading: readonly OurFlag[],
): Translation {
  if (habit.kind === "none") return withChoices(hint([habit.note]), [...leading, ...given]);
  const path = pathOf(command);
  // Compose also accepts `--dry-run` before the command; Skein only after it.
  const isTaken = ({ kind, name }: OurFlag) =>
    kind === "none" && optionOf(command, name)?.required === false;
  const before = leading.filter((flag) => !isTaken(flag));
  const flags = [
    ...leading.filter(isTaken).map(({ name }) => ourFlag(command, { name })),
    ...given,
  ];
  const kept = habit.kind === "near" ? flags.filter((flag) => carriesOver(flag, habit)) : flags;
  const portsByP = optionOf(command, "--publish") !== undefined;
  const refusal =
    objection(before) ??
    objection(kept, path) ??
    twoStacks(captured, [...before, ...(portsByP ? [] : kept)]);
  if (refusal !== undefined) return withChoices(refusal, [...before, ...kept]);
  const isRepeated = ({ kind, words }: OurFlag) =>
    kind === "near" && kept.some((each) => each.kind === "own" && each.name === words.join(" "));
  const start = [...wordsOf(before), ...path, ...wordsOf(kept.filter((flag) => !isRepeated(flag)))];
  const rest = habit.ours.split(" ").slice(path.length);
  const notes = [...(habit.kind === "near" ? [habit.note] : []), ...notesOf([...before, ...kept])];
  const argv = [...start, ...filled(rest, captured)];
  if (notes.length === 0) return { kind: "run", argv };
  const typed = (words: readonly string[]) => ["skein", ...words.map(quoted)].join(" ");
  const line = [typed(start), ...filledForShell(rest, captured)].join(" ");
  const whom = typed(wordsOf([...before, ...kept].filter(({ name }) => ofCluster.test(name))));
  const namesNone = habit.ours.includes("ARGS") || habit.typed.includes("create");
  const dropped = namesNone ? [] : (captured["ARGS"] ?? []);
  const offer = { command, argv, notes, dropped, line, start: typed(start), whom };
  return { kind: "hint", text: offerText(notes, [line]), offer };
}

/** Adds the user's cluster and project flags to the commands in a hint. */
function withChoices(said: Translation, flags: readonly OurFlag[]): Translation {
  if (said.kind !== "hint") return said;
  const of = (names: RegExp) => wordsOf(flags.filter(({ words }) => names.test(words[0] ?? "")));
  return hint([notedHere(said.text, of(ofCluster), [...of(ofNamespace), ...of(ofFiles)])]);
}

export function offerText(notes: readonly string[], lines: readonly string[]): string {
  const offered = lines.length === 0 ? [] : [`Closest equivalent: ${lines.join(" && ")}`];
  return [...notes, ...offered].join("\n");
}

/** Whether a flag is kept in a suggestion. Most are meaningless or differ on another command. */
function carriesOver({ kind, name, words }: OurFlag, { typed, ours = "" }: Habit): boolean {
  if (kind === "unknown" || words.includes("--yes")) return false;
  const dropsArguments = typed.includes("ARGS") && !ours.includes("ARGS");
  return (
    !dropsArguments || /^(?:-n|-H|--(?:namespace|host|token-file|context|kubeconfig))$/.test(name)
  );
}

/** Rejects unsupported flags. Dropping one could widen a command's effect, so none is suggested. */
function objection(
  flags: readonly OurFlag[],
  path: readonly string[] = [],
): Translation | undefined {
  const refused = flags.filter(({ kind }) => kind === "none");
  if (refused.length > 0) return hint(notesOf(refused));
  const unknown = flags.find(({ kind }) => kind === "unknown");
  const ours = ["skein", ...path].join(" ");
  return (
    unknown &&
    hint([`\`${ours}\` does not support this use of ${unknown.name}. See: ${ours} --help`])
  );
}

function twoStacks(captured: Fit["captured"], flags: readonly OurFlag[]): Translation | undefined {
  const named = flags
    .filter(({ words }) => ofNamespace.test(words[0] ?? ""))
    .flatMap(({ words }) => words.slice(1));
  const [first, other] = new Set([...(captured["STACK"] ?? []), ...named]);
  return other === undefined
    ? undefined
    : hint([
        `A project, a stack and a namespace are the same: name ${first} or ${other}, not both.`,
      ]);
}

/** Lists the aliases that share a longer prefix with the words than any native command. */
function formsOf(
  habits: readonly Habit[],
  words: readonly string[],
  ownDepth: number,
): Translation | undefined {
  const depthOf = ({ typed }: Habit) =>
    [...patternOf(typed).words, ""].findIndex(
      (word, at) => !isSpeltOut(word) || !matchWord(word, words[at] ?? ""),
    );
  const depth = Math.max(...habits.map(depthOf));
  if (depth <= ownDepth) return undefined;
  const begun = words.slice(0, depth);
  const alike = habits.filter((habit) => depthOf(habit) === depth);
  const working = alike.filter(({ kind }) => kind === "same");
  const forms = (working.length > 0 ? working : alike).map(({ typed }) =>
    [
      ...begun,
      ...typed
        .replace(/\|[\w-]+/g, "")
        .split(" ")
        .slice(depth),
    ].join(" "),
  );
  return hint([
    `"${begun.join(" ")}" is supported in these forms:`,
    ...new Set(forms.map((form) => `  ${form}`)),
  ]);
}

function wordsOf(flags: readonly OurFlag[]): readonly string[] {
  return flags.flatMap(({ words }) => words);
}

function notesOf(flags: readonly OurFlag[]): readonly string[] {
  return flags.flatMap(({ name, note }) => (note === undefined ? [] : `${name}: ${note}`));
}

function hint(lines: readonly string[]): Translation {
  return { kind: "hint", text: lines.join("\n") };
}
