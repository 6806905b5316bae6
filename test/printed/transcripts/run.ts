import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf, shellQuote } from "../../../src/lib/index.ts";
import { allowedMs, WaitTimeoutError } from "../../until.ts";
import { matchesOutput } from "./match.ts";
import { type Block, parseCommands, type ShownCommand } from "./parse.ts";
import { ShellSession, type TypeLine } from "./shell-session.ts";

/** A line that must succeed, or code. The page does not show it. */
export type HiddenStep<Context> = string | ((context: Context, line: string) => Promise<unknown>);

/** What a page does not say about some of its commands. Every rule that matches applies. */
export type Rule<Context> = {
  /** Without it, the rule applies to the first command of a block. */
  readonly command?: RegExp;
  /** Matches the text between the previous code block and the command's own. */
  readonly prose?: RegExp;
  readonly before?: readonly HiddenStep<Context>[];
  readonly after?: readonly HiddenStep<Context>[];
  /** Puts a real value, such as a token, in place of the page's example. */
  readonly rewrite?: (context: Context, line: string) => string | Promise<string>;
  /** The expected exit status, if not 0. A page can also show it, with `echo $?`. */
  readonly status?: number;
  /** The reply to a prompt. */
  readonly reply?: string;
  /** The command never exits, so it gets Ctrl-C after its first output. */
  readonly isEndless?: true;
  /** For how long the command is repeated until its output matches. */
  readonly repeatMs?: number;
};

export type TranscriptOptions<Context> = {
  readonly type: TypeLine;
  /** The first argument of the rules' functions. */
  readonly context: Context;
  readonly rules?: readonly Rule<Context>[] | undefined;
  /** Real values for the page's examples, in its files, commands and output. */
  readonly replace?: Readonly<Record<string, string>> | undefined;
  /** For how long read-only commands are repeated. By default, they must match at once. */
  readonly repeatReadOnlyMs?: number;
};

export type CommandResult = Pick<ShownCommand, "shown" | "line"> & {
  readonly output: string;
  readonly problem?: string;
};

/** A draft has many mismatches, so each gets little time and a failure does not end the run. */
const isDraft = process.env["SKEIN_DRAFT"] === "1";
const draftRepeatMs = 2_000;
/** The limit for a block whose prose says "Repeat". */
const toldToRepeatMs = isDraft ? 20_000 : 180_000;
const firstPauseMs = 200;
const maxPauseMs = 1_000;

const readOnlyCommands = [
  /^skein (?:--context \S+ )?(?:status|ls|ps|top|inspect|describe|logs|events|why|history|doctor|audit)\b/,
  /^skein [\w -]+ (?:ls|inspect|status|show|runs|history)\b/,
  /^kubectl (?:-n \S+ )?(?:get|describe|logs|top)\b/,
  /^curl (?!.*(?:-X|-d|--data|-F|-T)\b)/,
];

/** Saves the files and runs the commands of these blocks, top to bottom, and compares the output. */
export async function runTranscript<Context>(
  blocks: readonly Block[],
  options: TranscriptOptions<Context>,
): Promise<readonly CommandResult[]> {
  const run = new TranscriptRun(options);
  for (const block of blocks) {
    const mayContinue = await run.runBlock(block);
    if (!mayContinue) return run.results;
  }
  const unusedRules = [...run.unusedRules].map(({ command, prose }) => ({
    shown: `the rule for ${[command, prose].filter(Boolean).join(" after ")}`,
    line: 1,
    output: "",
    problem: "it matches no command",
  }));
  return [...run.results, ...unusedRules];
}

export function describeError(error: unknown): string {
  return error instanceof WaitTimeoutError ? String(error) : messageOf(error);
}

class TranscriptRun<Context> {
  readonly results: CommandResult[] = [];
  readonly unusedRules: Set<Rule<Context>>;
  readonly #options: TranscriptOptions<Context>;
  readonly #shell: ShellSession;

  constructor(options: TranscriptOptions<Context>) {
    this.#options = options;
    this.#shell = new ShellSession(options.type);
    this.unusedRules = new Set(options.rules);
  }

  /** Returns false after a failure that the later commands would only repeat. */
  async runBlock(original: Block): Promise<boolean> {
    let { text } = original;
    for (const [example, real] of Object.entries(this.#options.replace ?? {}))
      text = text.replaceAll(example, real);
    const block = { ...original, text };
    if (block.savedAs !== undefined) {
      const file = block.savedAs;
      await this.#must(`mkdir -p ${dirname(file)} && printf %s ${shellQuote(text)} >${file}`);
      return true;
    }
    const commands = parseCommands(block);
    for (const [index, command] of commands.entries()) {
      const rule = this.#ruleFor(block, command, index === 0);
      const next = commands[index + 1];
      const status = next?.command === "echo $?" ? Number(next.expected) : (rule.status ?? 0);
      const hasRun = await this.#runCommand(command, { ...rule, status }).catch((error) => {
        const { shown, line } = command;
        this.results.push({ shown, line, output: "", problem: describeError(error) });
        return false;
      });
      if (!hasRun && !isDraft) return false;
    }
    return true;
  }

  /** Merges the rules that match. */
  #ruleFor({ prose }: Block, { command }: ShownCommand, isFirst: boolean): Rule<Context> {
    const rules = (this.#options.rules ?? []).filter(
      (rule) => (rule.command?.test(command) ?? isFirst) && (rule.prose?.test(prose) ?? true),
    );
    for (const rule of rules) this.unusedRules.delete(rule);
    const repeatMs = this.#defaultRepeatMs(command, prose);
    return Object.assign({ repeatMs }, ...rules, {
      before: rules.flatMap(({ before = [] }) => before),
      after: rules.flatMap(({ after = [] }) => after),
    });
  }

  #defaultRepeatMs(command: string, prose: string): number {
    if (/\bRepeat\b/.test(prose)) return toldToRepeatMs;
    if (!readOnlyCommands.some((pattern) => pattern.test(command))) return 0;
    const { repeatReadOnlyMs = 0 } = this.#options;
    return isDraft ? Math.min(repeatReadOnlyMs, draftRepeatMs) : repeatReadOnlyMs;
  }

  /** Records the result, and returns whether the exit status was the expected one. */
  async #runCommand(
    { command, on, expected, shown, line }: ShownCommand,
    rule: Rule<Context>,
  ): Promise<boolean> {
    const { reply, isEndless, repeatMs = 0 } = rule;
    await this.#runSteps(rule.before, command);
    const typed = (await rule.rewrite?.(this.#options.context, command)) ?? command;
    const deadlineMs = performance.now() + (isDraft ? repeatMs : allowedMs(repeatMs));
    for (let pauseMs = firstPauseMs; ; pauseMs = Math.min(2 * pauseMs, maxPauseMs)) {
      const { status, output } = await this.#shell.type(typed, { on, reply, isEndless });
      const hasRun = status === rule.status;
      const isRight = hasRun && (expected === undefined || matchesOutput(output, expected));
      if (isRight || performance.now() >= deadlineMs) {
        const problem = hasRun
          ? "it prints something else"
          : `it exits with ${status} instead of ${rule.status}`;
        this.results.push({ shown, line, output, ...(isRight ? {} : { problem }) });
        if (hasRun || isDraft) await this.#runSteps(rule.after, command);
        return hasRun;
      }
      await sleep(pauseMs);
    }
  }

  async #runSteps(steps: readonly HiddenStep<Context>[] | undefined, line: string): Promise<void> {
    for (const step of steps ?? [])
      await (typeof step === "string" ? this.#must(step) : step(this.#options.context, line));
  }

  async #must(line: string): Promise<void> {
    const { status, output } = await this.#shell.type(line);
    if (status !== 0) throw new Error(`the step \`${line}\` exited with ${status}: ${output}`);
  }
}
