// Checks the command that an alias suggests against the local project and the cluster.

import type { Command } from "commander";
import { codeOf } from "../../lib/index.ts";
import { timeoutSignal } from "../../lib/io/system.ts";
import { withSession } from "../command-action.ts";
import { resolveTopSelection } from "../commands/observe/top/selection.ts";
import { loadManifestFiles, readManifest } from "../project/manifest-files.ts";
import type { GlobalOptions } from "../project/process-session.ts";
import { selectServices } from "../project/select-services.ts";
import { commandPath, findOption } from "../session/command-tree.ts";
import type { Session } from "../session/session.ts";
import { suggestForNames } from "./suggest-for-names.ts";
import { suggestWithFile, suggestWithNamespace } from "./suggest-for-project.ts";
import { type CommandSuggestion, formatSuggestion } from "./translate.ts";

/** A hint must not wait long for the daemon. */
const timeoutMs = 3_000;

/** Returns a better hint than the alias table's, if there is one. */
type Refiner = (
  session: Session,
  suggestion: CommandSuggestion,
  given: { readonly names: readonly string[]; readonly flags: GlobalOptions },
) => Promise<string | undefined>;

/**
 * Returns the hint to print. Falls back to the table's text if the daemon does not respond.
 *
 * @throws CliError `not_found` for an unknown name
 */
export async function refineSuggestion(
  program: Command,
  suggestion: CommandSuggestion,
): Promise<string> {
  let text = formatSuggestion(suggestion.notes, [suggestion.line]);
  const refine = selectRefiner(suggestion.command);
  if (refine === undefined) return text;
  // Parse the suggestion like a real command line, with an action that only inspects it.
  withSession(suggestion.command, async (session, [first], flags: GlobalOptions) => {
    const names = [first ?? []].flat().map(String);
    const signal = timeoutSignal(timeoutMs, session.signal);
    const quietSession = { ...session, signal, note: () => undefined };
    text = (await refine(quietSession, suggestion, { names, flags })) ?? text;
  });
  try {
    await program.parseAsync(suggestion.argv, { from: "user" });
  } catch (error) {
    if (["not_found", "usage", "interrupted"].includes(codeOf(error) ?? "")) throw error;
  }
  return text;
}

function selectRefiner(command: Command): Refiner | undefined {
  const path = commandPath(command).join(" ");
  if (["up", "plan", "config"].includes(path)) return refineForFile;
  if (["restart", "stop", "start"].includes(path)) return refineForProject;
  if (path === "top") return checkTopArguments;
  const argument = command.registeredArguments[0]?.name() ?? "";
  if (path !== "inspect" && !/^SERVICE(?:\[|$)/.test(argument)) return undefined;
  return findOption(command, "--file") === undefined ? refineForNames : checkServicesInFile;
}

const refineForFile: Refiner = async (session, suggestion, given) =>
  (await suggestWithFile(session, suggestion, given.flags)) ??
  (await checkServicesInFile(session, suggestion, given));

const refineForProject: Refiner = (session, suggestion, { names }) =>
  names.length === 0
    ? suggestWithNamespace(session, suggestion)
    : suggestForNames(session, suggestion, names);

const refineForNames: Refiner = async (session, suggestion, { names }) =>
  names.length === 0 ? undefined : await suggestForNames(session, suggestion, names);

const checkTopArguments: Refiner = async (session, _suggestion, { names }) => {
  if (names.length > 0) await resolveTopSelection(session, names);
  return undefined;
};

const checkServicesInFile: Refiner = async (session, _suggestion, { names, flags }) => {
  if (names.length === 0) return undefined;
  const files = { ...(await loadManifestFiles(session, flags)), services: names };
  selectServices(readManifest(session, flags, files), names);
  return undefined;
};
