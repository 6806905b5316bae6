// Computes shell completion candidates for `skein __complete`.

import { type Argument, type Command, Option } from "commander";
import type { GlobalOptions } from "../project/process-session.ts";
import { findOption, findSubcommand } from "../session/command-tree.ts";
import { readContexts } from "../session/contexts/context-file.ts";
import { localContext } from "../session/contexts/select-context.ts";
import type { Session } from "../session/session.ts";
import { liveNames } from "./live-names.ts";

type SessionFactory = (options: GlobalOptions) => Session;

/** Words that need no quoting, since the shell inserts candidates verbatim. */
const plainWord = /^[\w./=-]+$/;

/** Returns the candidates for the last word, one per line. Failed lookups yield none. */
export async function complete(
  program: Command,
  words: readonly string[],
  createSession: SessionFactory,
): Promise<readonly string[]> {
  const [, flag, typed = ""] = /^(?:(--[^=]+)=)?(.*)/s.exec(words.at(-1) ?? "") ?? [];
  const position = findCompletionPosition(program, [
    ...words.slice(0, -1),
    ...(flag === undefined ? [] : [flag]),
  ]);
  const { command, slot, operands } = position;
  const placeholder = slot === undefined ? "" : placeholderOf(slot);
  if (placeholder === "COMMAND") return [];
  const help = command.createHelp();
  const filterByPrefix = (lines: readonly string[]) =>
    lines.filter((line) => line.startsWith(typed));
  if (typed.startsWith("-") && !(slot instanceof Option)) {
    return filterByPrefix(
      help.visibleOptions(command).map((each) => `${each.long ?? each.short}\t${each.description}`),
    );
  }
  if (slot === undefined) {
    const commands = operands.length === 0 ? help.visibleCommands(command) : [];
    return filterByPrefix(
      commands.map((each) => `${each.name()}\t${help.subcommandDescription(each)}`),
    );
  }
  if (["FILE", "DIR", "FROM", "TO", "PACKAGE", "PROGRAM"].includes(placeholder)) return [":files"];
  const names =
    slot.argChoices ??
    (await lookUpNames(slot, { ...position, typed }, createSession).catch(() => []));
  const start = flag === undefined ? "" : `${flag}=`;
  const end = placeholder.includes("=") ? "=" : "";
  return filterByPrefix([...new Set(names)])
    .filter((name) => plainWord.test(name) && (slot instanceof Option || !operands.includes(name)))
    .map((name) => start + name + end);
}

/** Returns the placeholder shown in help, such as `SERVICE=N`. */
function placeholderOf(slot: Argument | Option): string {
  return slot instanceof Option ? (/<(.*)>/.exec(slot.flags)?.[1] ?? "") : slot.name();
}

async function lookUpNames(
  slot: Argument | Option,
  { command, given, typed }: CompletionPosition & { readonly typed: string },
  createSession: SessionFactory,
): Promise<readonly string[]> {
  const owner = slot instanceof Option ? slot.long : command.parent?.name();
  if (owner === "--output") return ["table", "wide", "json"];
  const kinds = placeholderOf(slot)
    .split("|")
    .map((each) => /^[A-Z]*/.exec(each)?.[0]);
  if (kinds.includes("CONTEXT"))
    return [localContext, ...Object.keys(readContexts(process.env).contexts)];
  const options = toGlobalOptions(given);
  const session = { ...createSession(options), note: () => undefined };
  if (kinds.includes("SERVICE") && findOption(command, "--file") !== undefined) {
    const { loadManifestFiles, readManifest } = await import("../project/manifest-files.ts");
    const flags = { ...options, profile: ["*"], allowIgnored: true };
    const { services } = readManifest(session, flags, await loadManifestFiles(session, flags));
    return services.map(({ name }) => name);
  }
  const sources = kinds.flatMap((kind) => liveNames[(kind === "NAME" ? owner : kind) ?? ""] ?? []);
  return (await Promise.all(sources.map((names) => names(session, typed)))).flat();
}

function toGlobalOptions(given: CompletionPosition["given"]): GlobalOptions {
  const host = given.get("--host")?.at(-1);
  const context = given.get("--context")?.at(-1);
  const tokenFile = given.get("--token-file")?.at(-1);
  const namespace = (given.get("--namespace") ?? given.get("--project-name"))?.at(-1);
  const file = given.get("--file");
  const envFile = given.get("--env-file");
  return {
    ...(host && { host }),
    ...(context && { context }),
    ...(tokenFile && { tokenFile }),
    ...(namespace && { namespace }),
    ...(file && { file }),
    ...(envFile && { envFile }),
  };
}

/** The position of the word being completed on a command line. */
type CompletionPosition = {
  readonly command: Command;
  /** The argument or option that the word belongs to. */
  readonly slot: Argument | Option | undefined;
  readonly operands: readonly string[];
  /** The values of the options so far, by their long names. */
  readonly given: ReadonlyMap<string | undefined, readonly string[]>;
};

function findCompletionPosition(program: Command, words: readonly string[]): CompletionPosition {
  let command = program;
  let pendingOption: Option | undefined;
  const operands: string[] = [];
  const given = new Map<string | undefined, readonly string[]>();
  for (const word of words.flatMap((each) => /^(--[^=]+)=(.*)/.exec(each)?.slice(1) ?? each)) {
    const subcommand = operands.length === 0 ? findSubcommand(command, word) : undefined;
    if (pendingOption?.required) {
      given.set(pendingOption.long, [...(given.get(pendingOption.long) ?? []), word]);
      pendingOption = undefined;
    } else if (word.startsWith("-")) pendingOption = findOption(command, word);
    else if (command === program && ["help", "compose"].includes(word)) continue;
    else if (subcommand !== undefined) command = subcommand;
    else operands.push(word);
  }
  const all = command.registeredArguments;
  const argument = all[operands.length] ?? all.find(({ variadic }) => variadic);
  return { command, slot: pendingOption?.required ? pendingOption : argument, operands, given };
}
