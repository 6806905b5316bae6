// Creates a command's `Session` from the global flags and this process's environment and stdio.

import { isatty } from "node:tty";
import { visible, visibleWithColours } from "../../lib/visible.ts";
import { checkedNamespace } from "../session/checked-namespace.ts";
import { CliError } from "../session/cli-error.ts";
import type { ChosenContext } from "../session/contexts/chosen-context.ts";
import type { Session } from "../session/session.ts";
import { type Asked, typedHere } from "../session/typed-here.ts";
import type { ManifestFlags } from "./manifest-files.ts";

export type Shared = ManifestFlags &
  Asked & {
    readonly output?: string;
    readonly json?: boolean;
    readonly namespace?: string;
    readonly here?: boolean;
    readonly allNamespaces?: boolean;
  };

export function makeSession(
  options: Shared,
  connect: () => Session["client"],
  signal: AbortSignal,
  context?: ChosenContext,
): Session {
  const usual = options.allNamespaces
    ? undefined
    : process.env["SKEIN_NAMESPACE"] || context?.namespace;
  const namespace = options.namespace ?? usual;
  const output = outputOf(options);
  const shown = (text: string) => visible(output === "json" ? text : asResult(text, options));
  const verbatim = isatty(1) ? visibleWithColours : (text: string) => text;
  let client: Session["client"] | undefined;
  let project: Promise<string | undefined> | undefined;
  const session: Session = {
    // Lazy, because some commands only read files.
    get client() {
      client ??= connect();
      return client;
    },
    output,
    environment: process.env,
    // Lazy, because most commands also work if the directory was deleted.
    get workingDirectory() {
      return workingDirectory();
    },
    namespace: namespace === undefined ? undefined : checkedNamespace(namespace),
    context: context?.name,
    project: () => {
      project ??= import("./project.ts").then(({ findProject }) => findProject(session, options));
      return project;
    },
    projectWith: async (service, besides) =>
      (await import("./project.ts")).findProjectWith(session, options, { service, besides }),
    print: (text, { asItStands } = { asItStands: false }) =>
      process.stdout.write(asItStands ? verbatim(text) : shown(text)),
    note: (text) => process.stderr.write(visible(typedHere(text, options))),
    ask: isatty(0) && isatty(2) ? (prompt) => readAnswer(prompt, signal) : undefined,
    setExitCode: (code) => {
      process.exitCode = code;
    },
    now: () => Date.now(),
    signal,
  };
  return session;
}

/** Fits tables to the terminal, unless `-o wide` is given. */
export async function fitTables(options: Shared): Promise<void> {
  if (!isatty(1) || options.output === "wide") return;
  const { fitTablesTo } = await import("../output/table.ts");
  await fitTablesTo(process.stdout, (text) => visible(asResult(text, options)));
}

/** Adds only cluster flags to commands in results, which contain user text and other projects. */
function asResult(text: string, asked: Asked): string {
  return typedHere(text, { ...asked, project: [] });
}

/** Returns an empty string at EOF. The terminal does the line editing, so Ctrl-C still signals. */
async function readAnswer(prompt: string, signal: AbortSignal): Promise<string> {
  const { createInterface } = await import("node:readline");
  process.stderr.write(visible(prompt));
  using lines = createInterface({ input: process.stdin, terminal: false, signal });
  for await (const line of lines) return line;
  process.stderr.write("\n");
  signal.throwIfAborted();
  return "";
}

function workingDirectory(): string {
  try {
    return process.cwd();
  } catch {
    throw new CliError("usage", "The current directory no longer exists. Change to one that does.");
  }
}

export function outputOf({ json, output = "table" }: Shared): Session["output"] {
  if (json === true) return "json";
  if (output === "wide") return "table";
  if (output === "table" || output === "json") return output;
  throw new CliError("usage", `Unknown output format "${output}". Formats are: table, wide, json`);
}
