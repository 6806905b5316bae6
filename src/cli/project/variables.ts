// Reads a project's variables from this process's environment and the env files.

import { join, resolve } from "node:path";
import { isSwitchOn } from "../../compose/load/compose-settings.ts";
import { formatProblem } from "../../compose/load/diagnostics.ts";
import {
  type ProjectVariables,
  resolveProjectVariables,
} from "../../compose/load/project-variables.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { readGivenFiles, readTextFile, requireText } from "../session/text-file.ts";

type Variables = Readonly<Record<string, string>>;

export type VariableFlags = {
  readonly file?: readonly string[];
  readonly envFile?: readonly string[];
};

/** @throws CliError `usage` if an env file is invalid, or if a named one is missing */
export async function loadProjectVariables(
  session: Pick<Session, "workingDirectory" | "environment" | "signal">,
  flags: VariableFlags,
): Promise<ProjectVariables & { readonly given: Variables }> {
  const given = definedOnly(session.environment);
  const resolved = await resolveProjectVariables({
    given,
    directory: "",
    files: flags.file,
    envFiles: flags.envFile,
    readFiles: (paths) => readGivenFiles(session, paths),
    readDotEnv: async (directory) => {
      const name = join(directory, ".env");
      const text = readTextFile(resolve(session.workingDirectory, name), name);
      return text === undefined ? [] : [{ name, text: requireText(text, name) }];
    },
  });
  if (resolved.kind === "valid") return { ...resolved, given };
  throw new CliError("usage", resolved.problems.map(formatProblem).join("\n"));
}

/** Whether `up` and `down` remove orphans, by `--remove-orphans` or by its variable. */
export function removesOrphans(
  { removeOrphans }: { readonly removeOrphans?: boolean | undefined },
  variables: Variables,
): boolean {
  if (removeOrphans) return true;
  if (!isSwitchOn(variables, "COMPOSE_REMOVE_ORPHANS")) return false;
  if (!isSwitchOn(variables, "COMPOSE_IGNORE_ORPHANS")) return true;
  throw new CliError(
    "usage",
    "COMPOSE_REMOVE_ORPHANS and COMPOSE_IGNORE_ORPHANS are both true. Unset one of them.",
  );
}

function definedOnly(environment: NodeJS.ProcessEnv): Variables {
  const values: Record<string, string> = {};
  for (const [name, value] of Object.entries(environment)) {
    if (value !== undefined) values[name] = value;
  }
  return values;
}
