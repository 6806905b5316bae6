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

/** The nearest command by the table, which does not know what a name stands for. */
export type Offer = {
  readonly command: Command;
  readonly argv: readonly string[];
  readonly notes: readonly string[];
  /** Words that have no place in it, one of which may name the service that was to be changed. */
  readonly dropped: readonly string[];
  /** For a shell: all of it, */
  readonly line: string;
  /** what stands before its arguments, */
  readonly start: string;
  /** and how any command begins that is to reach the same cluster. */
  readonly whom: string;
};

/** A command line, taken apart up to the name of the command. */
type Line = {
  /** `docker compose`; empty where no tool is named. */
  readonly tool: string;
  readonly before: readonly OurFlag[];
  readonly words: readonly string[];
};

/** A flag or a kind of file in a row, by which it goes before our command of the same name. */
const telltale = / -|\.[a-z]/;

const ofNamespace = /^(?:-n|-p|--namespace|--project-name)$/;
const ofFiles = /^(?:-f|--file|--env-file|--profile)$/;
const ofCluster = /^(?:-H|--(?:host|token-file|context|kubeconfig))$/;

/** What a command line of another tool is here. Undefined where the table does not know it. */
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
    // A slip in one of our commands is not to be taken for the habit of another tool.
    const marked = fits.filter(({ habit }) => telltale.test(habit.typed));
    const fit = [...marked, ...(own ? [own] : fits)].find(isUnderstood);
    // Our parser would blame the first flag that it lacks, also where the table has that one.
    const isHalfKnown = own?.flags.some(({ kind }) => kind !== "own" && kind !== "unknown");
    const likely = fit ?? marked[0] ?? (isHalfKnown ? own : undefined);
    return likely && translationOf(likely, before);
  }
  const fit =
    fits.find((each) => each.habit.kind !== "same" || isUnderstood(each)) ?? fits[0] ?? own;
  if (fit !== undefined) return translationOf(fit, [...before, ...confinement(tool, fit)]);
  const forms = formsOf(habits, words, pathOf(command).length);
  if (forms !== undefined || tool === "") return forms;
  // Our own parser says best what is wrong with the rest.
  return objection(before) ?? { kind: "run", argv: [...wordsOf(before), ...words] };
}

/** Compose knows one project, so what is typed behind its name reaches no other. */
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
  // Compose takes `--dry-run` before the command too, where we take it only behind.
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

/** The commands in a hint are to reach the cluster and the project that the line has named. */
function withChoices(said: Translation, flags: readonly OurFlag[]): Translation {
  if (said.kind !== "hint") return said;
  const of = (names: RegExp) => wordsOf(flags.filter(({ words }) => names.test(words[0] ?? "")));
  return hint([notedHere(said.text, of(ofCluster), [...of(ofNamespace), ...of(ofFiles)])]);
}

export function offerText(notes: readonly string[], lines: readonly string[]): string {
  const offered = lines.length === 0 ? [] : [`The nearest here: ${lines.join(" && ")}`];
  return [...notes, ...offered].join("\n");
}

/** To another command than was meant most flags mean nothing, or something else. */
function carriesOver({ kind, name, words }: OurFlag, { typed, ours = "" }: Habit): boolean {
  if (kind === "unknown" || words.includes("--yes")) return false;
  const dropsArguments = typed.includes("ARGS") && !ours.includes("ARGS");
  return (
    !dropsArguments || /^(?:-n|-H|--(?:namespace|host|token-file|context|kubeconfig))$/.test(name)
  );
}

/** Without such a flag a command might hit what it was to spare, so none is offered. */
function objection(
  flags: readonly OurFlag[],
  path: readonly string[] = [],
): Translation | undefined {
  const refused = flags.filter(({ kind }) => kind === "none");
  if (refused.length > 0) return hint(notesOf(refused));
  const unknown = flags.find(({ kind }) => kind === "unknown");
  const ours = ["skein", ...path].join(" ");
  return (
    unknown && hint([`\`${ours}\` does not take ${unknown.name} like this. See: ${ours} --help`])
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

/** The habits that begin as the words do, if further than our own commands. */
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
    `"${begun.join(" ")}" is known in these forms:`,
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
