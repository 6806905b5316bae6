// Resolves a project's variables as Compose does, for every command and for Git sources.

import type { ManifestProblem } from "../../model/spec/service-spec.ts";
import { directoryOf, joinPosixPath } from "../../model/spec/storage/posix-paths.ts";
import { isSwitchOn, readList } from "./compose-settings.ts";
import { type DotEnvResult, readDotEnvFiles } from "./dot-env.ts";
import type { ManifestFile } from "./tree-builder.ts";

type Variables = Readonly<Record<string, string>>;

export type VariableSources = {
  /** The variables of the shell or of a Git source. They override those of the env files. */
  readonly given: Variables;
  /** The directory that the paths in variables are relative to. Empty for the working directory. */
  readonly directory: string;
  /** The Compose files that the user has named, as with `-f`. */
  readonly files?: readonly string[] | undefined;
  /** The env files that the user has named, as with `--env-file`. */
  readonly envFiles?: readonly string[] | undefined;
  /** Rejects if one of the files is missing. */
  readonly readFiles: (paths: readonly string[]) => Promise<readonly ManifestFile[]>;
  /** Returns no file if the directory has no `.env`. */
  readonly readDotEnv: (directory: string) => Promise<readonly ManifestFile[]>;
};

export type ProjectVariables = {
  readonly kind: "valid";
  readonly values: Variables;
  /** The Compose files that the user or `COMPOSE_FILE` names. Undefined for the default files. */
  readonly files: readonly string[] | undefined;
  readonly notices: readonly ManifestProblem[];
};

/**
 * A variable comes from the first of these that sets it:
 * 1. the given variables;
 * 2. the named env files, or else those of `COMPOSE_ENV_FILES`, or else the `.env` beside the first
 *    named Compose file or in `directory`;
 * 3. if no env file is named, the `.env` beside the first file of `COMPOSE_FILE`.
 */
export async function resolveProjectVariables(
  sources: VariableSources,
): Promise<ProjectVariables | Extract<DotEnvResult, { kind: "invalid" }>> {
  const { given, directory } = sources;
  const listPaths = (variables: Variables, name: string, separator?: string) => {
    const paths = readList(variables, name, separator);
    return paths.length === 0 ? undefined : paths.map((path) => joinPosixPath(directory, path));
  };
  const envFiles = sources.envFiles ?? listPaths(given, "COMPOSE_ENV_FILES");
  const usesDotEnv = envFiles === undefined && !isSwitchOn(given, "COMPOSE_DISABLE_ENV_FILE");
  const firstDirectory = sources.files?.[0] ? directoryOf(sources.files[0]) : directory;
  const first = readDotEnvFiles(
    usesDotEnv ? await sources.readDotEnv(firstDirectory) : await sources.readFiles(envFiles ?? []),
    given,
  );
  if (first.kind === "invalid") return first;
  const values = { ...first.values, ...given };
  const separator = values["COMPOSE_PATH_SEPARATOR"] || ":";
  const files = sources.files ?? listPaths(values, "COMPOSE_FILE", separator);

  const projectDirectory = files?.[0] ? directoryOf(files[0]) : firstDirectory;
  if (!usesDotEnv || isSameDirectory(projectDirectory, firstDirectory))
    return { kind: "valid", values, files, notices: first.notices };
  const second = readDotEnvFiles(await sources.readDotEnv(projectDirectory), values);
  if (second.kind === "invalid") return second;
  const notices = [...first.notices, ...second.notices];
  return { kind: "valid", values: { ...second.values, ...values }, files, notices };
}

function isSameDirectory(left: string, right: string): boolean {
  return joinPosixPath(".", left) === joinPosixPath(".", right);
}
