// Inspects a project's relative mount sources, so that the planner can sync them or use them in
// place.

import { homedir } from "node:os";
import { basename, dirname, isAbsolute, relative } from "node:path";
import { promisify } from "node:util";
import { type DeployContext, DeployError } from "../../../api/client/deploy-context.ts";
import type { TakeoverPath } from "../../../api/contract/storage/takeover.ts";
import { isDatabaseFile, placeholderFilePattern } from "../../../features/file-sync/data-files.ts";
import { type ResolvedPath, relativeWithin } from "../../../features/file-sync/index.ts";
import { isWithin } from "../../../features/file-sync/paths.ts";
import { codeOf, messageOf } from "../../../lib/index.ts";
import {
  isLocalMount,
  type MountSpec,
  mountsOf,
  normalizeLocalPath,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import { listLocalFiles, resolveLocalPath } from "../file-sync/local-files.ts";

/** Each choice also applies to the paths below it. */
export type PathChoices = {
  /** Relative mount sources to use in place. */
  readonly inPlace?: readonly string[] | undefined;
  /** Relative mount sources to sync. */
  readonly sync?: readonly string[] | undefined;
};

/** Describes the relative mount sources of a project. `project` is a real path. */
export async function inspectLocalPaths(
  context: DeployContext,
  services: readonly ServiceSpec[],
  { project, ...flags }: PathChoices & { readonly project: string },
): Promise<TakeoverPath[]> {
  const mounts = services.map(({ template }) => mountsOf(template));
  const paths = [
    ...new Set(
      mounts
        .flat()
        .filter(isLocalMount)
        .flatMap(({ source }) => source ?? []),
    ),
  ];
  const origin = { project, home: context.environment["HOME"] || homedir() };
  const locals = paths.map((path) => {
    try {
      return resolveLocalPath(path, origin);
    } catch (cause) {
      throw new DeployError("usage", `Cannot sync ${path}: ${messageOf(cause)}`, { cause });
    }
  });
  const choices = parseChoices(flags, project, locals);
  const found: TakeoverPath[] = [];
  for (const local of locals) {
    found.push({
      path: local.path,
      source: local.real,
      content: await classify(context, local),
      canSync: canSync(local, mounts, project),
      choice: choices.find(({ covered }) => covered.includes(local))?.choice,
    });
  }
  return found;
}

/** The most specific first. */
function parseChoices(
  { inPlace = [], sync = [] }: PathChoices,
  project: string,
  locals: readonly ResolvedPath[],
) {
  const parse = (choice: "in-place" | "sync") => (text: string) => {
    const path = normalizeLocalPath("", isAbsolute(text) ? relative(project, text) : text);
    // The shell has expanded `~`.
    const covered = locals.filter((each) => isWithin(path, each.path) || isWithin(text, each.real));
    if (text !== "" && covered.length > 0) return { path, choice, covered };
    const known = locals.map((each) => each.path).join(", ") || "none";
    throw new DeployError(
      "usage",
      `--${choice} ${text} matches no relative mount source. Correct or omit it. The file has: ${known}`,
    );
  };
  const choices = [...inPlace.map(parse("in-place")), ...sync.map(parse("sync"))];
  const both = choices.find((a) => choices.some((b) => a.path === b.path && a.choice !== b.choice));
  if (both)
    throw new DeployError(
      "usage",
      `${both.path} is given to both --in-place and --sync. Choose one.`,
    );
  return choices.sort((a, b) => b.path.length - a.path.length);
}

async function classify(
  { environment, signal }: DeployContext,
  { kind, real }: ResolvedPath,
): Promise<TakeoverPath["content"]> {
  if (kind === "missing") return "untracked";
  if (kind === "file" && !isDatabaseFile(real)) return "file";
  const [cwd, name] = kind === "file" ? [dirname(real), basename(real)] : [real, "."];
  // A container may have written a repository here, whose configuration must not run a program.
  const args = ["-c", "core.fsmonitor=", "--literal-pathspecs", "ls-files", "-z", "--", name];
  // Loaded here, because every deploy imports this module.
  const { execFile } = await import("node:child_process");
  try {
    const { stdout } = await promisify(execFile)("git", args, { cwd, env: environment, signal });
    return stdout
      .split("\0")
      .some((file) => file && !placeholderFilePattern.test(file) && !/^readme\b/i.test(file))
      ? "tracked"
      : "untracked";
  } catch (error) {
    signal.throwIfAborted();
    // Any other failure means that there is no repository, or no Git.
    return codeOf(error) === "ERR_CHILD_PROCESS_STDIO_MAXBUFFER" ? "tracked" : "untracked";
  }
}

function canSync(
  local: ResolvedPath,
  mountsByService: readonly (readonly MountSpec[])[],
  project: string,
): boolean {
  // Paths that another mount hides, such as `node_modules`, are not synced and do not count.
  const mountPoints = mountsByService
    .flatMap((mounts) =>
      mounts
        .filter(({ source }) => source === local.path)
        .flatMap((outer) =>
          mounts.flatMap(({ target }) => relativeWithin(outer.target, target) || []),
        ),
    )
    .map((path) => ({ path, kind: "directory", isHidden: true }) as const);
  try {
    listLocalFiles(local, { mountPoints, project });
    return true;
  } catch {
    return false;
  }
}
