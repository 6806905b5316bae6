// Finds and reads a project's Compose files, `.env` variables and profiles.

import { readdirSync } from "node:fs";
import { basename, dirname, resolve } from "node:path";
import { readList, reportIgnoredSettings } from "../../compose/load/compose-settings.ts";
import { formatProblem } from "../../compose/load/diagnostics.ts";
import {
  defaultFiles,
  defaultOverrides,
  isKubernetesManifest,
} from "../../compose/load/file-kinds.ts";
import {
  type ManifestOutline,
  type ParseManifestOptions,
  parseManifest,
  readManifestOutline,
} from "../../compose/parse-manifest.ts";
import { findClosestMatch } from "../../lib/did-you-mean.ts";
import type { Manifest, ManifestProblem } from "../../model/spec/index.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";
import { readGivenFiles, readTextFile } from "../session/text-file.ts";
import { validateNamespace } from "../session/validate-namespace.ts";
import { findFirstFile, suggestParentProject } from "./default-files.ts";
import { rejectKubernetesManifests } from "./kubernetes-files.ts";
import { loadProjectVariables, type VariableFlags } from "./variables.ts";

type ProjectContext = Pick<
  Session,
  "workingDirectory" | "environment" | "namespace" | "note" | "signal"
>;

export type ManifestFlags = VariableFlags & {
  readonly profile?: readonly string[];
  readonly allowIgnored?: boolean;
};

/** Parses the files that `loadManifestFiles` read, and prints their notices. */
export function readManifest(
  session: Session,
  flags: ManifestFlags,
  options: ParseManifestOptions,
): Manifest {
  const parsed = parseManifest(options);
  // Print notices even for an invalid file: an unset variable may be the cause.
  showNotices(session, parsed.notices);
  if (parsed.kind === "invalid") {
    rejectKubernetesManifests(options.files);
    throw new CliError("usage", parsed.problems.map(formatProblem).join("\n"));
  }
  // Check only the flag: `COMPOSE_PROFILES` may be meant for other files.
  warnOfUnknownProfiles(session, flags.profile ?? [], parsed.profiles);
  return parsed.manifest;
}

function showNotices(session: ProjectContext, notices: readonly ManifestProblem[]): void {
  for (const line of formatNotices(notices)) session.note(`notice: ${line}\n`);
}

/** Formats notices, reporting a repeated one only at its first location. */
export function formatNotices(notices: readonly ManifestProblem[]): readonly string[] {
  const groups = Map.groupBy(notices, ({ message, hint }) => `${message}; ${hint}`);
  return [...groups.values()].flatMap(([first, ...others]) => {
    if (first === undefined) return [];
    const locations = others.length === 1 ? "another place" : `${others.length} other places`;
    return [`${formatProblem(first)}${others.length === 0 ? "" : ` (and in ${locations})`}`];
  });
}

/** Warns about profiles that no service has, which are usually typos. */
function warnOfUnknownProfiles(
  session: Session,
  requested: readonly string[],
  known: readonly string[],
): void {
  for (const name of requested) {
    if (name === "*" || known.includes(name)) continue;
    const suggestion = findClosestMatch(name, known);
    const others = known.length === 0 ? "; leave it out" : `; use one of: ${known.join(", ")}`;
    const hint = suggestion === undefined ? others : `; did you mean "${suggestion}"?`;
    session.note(`warning: no service has the profile "${name}"${hint}\n`);
  }
}

/**
 * Reads the files named by `-f` or `COMPOSE_FILE`, or the default file, with their variables and
 * profiles.
 */
export async function loadManifestFiles(
  session: ProjectContext,
  flags: ManifestFlags,
): Promise<ParseManifestOptions> {
  const { workingDirectory, namespace } = session;
  const variables = await loadProjectVariables(session, flags);
  const known = variables.values;
  const names = variables.files ?? findDefaultFiles(workingDirectory);
  const files = await readGivenFiles(session, names);
  const projectPath = dirname(names[0] ?? "");
  showNotices(session, variables.notices);
  for (const notice of reportIgnoredSettings({ ...variables, files }))
    session.note(`notice: ${notice}\n`);
  const projectName = namespace ?? (known["COMPOSE_PROJECT_NAME"] || undefined);
  const profiles = flags.profile ?? readList(known, "COMPOSE_PROFILES");
  return {
    files,
    environment: known,
    directory: basename(resolve(workingDirectory, projectPath)),
    projectPath,
    profiles,
    ...(projectName === undefined ? {} : { projectName: validateNamespace(projectName) }),
    ...(flags.allowIgnored === undefined ? {} : { allowIgnored: flags.allowIgnored }),
    readFile: (path) => readTextFile(resolve(workingDirectory, path), path),
    listFiles: (path) => listFiles(resolve(workingDirectory, path)),
  };
}

function listFiles(directory: string): readonly string[] | undefined {
  try {
    return readdirSync(directory, { recursive: true, encoding: "utf8" });
  } catch {
    return undefined;
  }
}

/**
 * Returns the namespace that `skein up` would use. `COMPOSE_PROJECT_NAME` works without a file.
 *
 * @throws CliError `usage` if there is no file to read
 */
export async function readProjectNamespace(
  context: ProjectContext,
  flags: ManifestFlags,
): Promise<string | undefined> {
  const named = context.environment["COMPOSE_PROJECT_NAME"];
  if (named) return validateNamespace(named);
  const options = await loadManifestFiles(context, flags);
  return options.projectName ?? readManifestOutline(options)?.namespace;
}

/** @throws CliError `usage` if there is no file to read */
export async function readProjectOutline(
  context: ProjectContext,
  flags: ManifestFlags,
): Promise<ManifestOutline | undefined> {
  return readManifestOutline(await loadManifestFiles(context, flags));
}

/**
 * Returns the names of the services in all profiles. Undefined for Kubernetes manifests.
 *
 * @throws CliError `usage` if the files are too broken to tell
 */
export async function readServiceNames(
  context: ProjectContext,
  flags: ManifestFlags,
): Promise<readonly string[] | undefined> {
  const options = await loadManifestFiles({ ...context, note: () => undefined }, flags);
  if (options.files.some(isKubernetesManifest)) return undefined;
  const outline = readManifestOutline(options);
  if (outline !== undefined) return outline.services;
  const names = options.files.map(({ name }) => name).join(", ");
  throw new CliError(
    "usage",
    `Cannot read the services of ${names}. To see why: skein lint\nFor the whole namespace, run the command with -n in a folder without a Compose file.`,
  );
}

/** Whether a Compose file can be found without `-f`. */
export async function hasDefaultManifest(context: ProjectContext): Promise<boolean> {
  const { files } = await loadProjectVariables(context, {});
  return (files ?? findFirstFile(context.workingDirectory, defaultFiles)) !== undefined;
}

/** Finds the default Compose file and its override file. */
function findDefaultFiles(directory: string): readonly string[] {
  const found = findFirstFile(directory, defaultFiles);
  if (found === undefined) {
    throw new CliError(
      "usage",
      `There is no ${defaultFiles[0]} in ${directory}.${suggestParentProject(directory)} Name the file with: -f FILE`,
    );
  }
  const override = findFirstFile(directory, defaultOverrides);
  return override === undefined ? [found] : [found, override];
}
