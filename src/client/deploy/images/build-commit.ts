// Asks the user's Git checkout which commit a build came from.
//
// The commit is not put into the image as a label, since every commit would then restart services.

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import type { DeployContext } from "../../../api/client/deploy-context.ts";

const maxReflogEntries = 5_000;

/**
 * Returns the commit that `directory` had checked out `ageMs` ago. It is unknown if Git does not
 * track the directory, or if the checkout is younger than that.
 */
export async function findBuildCommit(
  context: DeployContext,
  directory: string,
  ageMs: number,
): Promise<string | undefined> {
  const trackedFiles = await readGit(context, directory, ["ls-tree", "--name-only", "HEAD"]);
  if (!trackedFiles) return undefined;
  const log = ["log", "--no-show-signature", "--date=unix"];
  if (ageMs === 0)
    return parseCommit(await readGit(context, directory, [...log, "-1", "--format=%H"]));
  // The checkout may have moved since the build. Its reflog says when, with the latest move first.
  const reflog = await readGit(context, directory, [
    ...log,
    "--walk-reflogs",
    `--max-count=${maxReflogEntries}`,
    "--format=%H %gd",
  ]);
  const builtAtMs = context.now() - ageMs;
  const precedesBuild = (line: string) => Number(/@\{(\d+)\}$/.exec(line)?.[1]) * 1000 <= builtAtMs;
  return parseCommit(reflog?.split("\n").find(precedesBuild));
}

/** Looks at the whole checkout, since a Dockerfile or a further context may be anywhere in it. */
export async function hasUncommittedChanges(
  context: DeployContext,
  directory: string,
): Promise<boolean> {
  const args = ["--no-optional-locks", "status", "--porcelain", "--untracked-files=normal"];
  return (await readGit(context, directory, args)) !== "";
}

function parseCommit(line = ""): string | undefined {
  return /^[0-9a-f]{40,64}\b/.exec(line)?.[0];
}

/** Returns undefined if `git` fails or is not installed. */
async function readGit(
  { environment, signal }: DeployContext,
  cwd: string,
  args: readonly string[],
): Promise<string | undefined> {
  // A partial clone would otherwise contact its remote for a commit that it lacks.
  const env = { ...environment, GIT_NO_LAZY_FETCH: "1", GIT_TERMINAL_PROMPT: "0" };
  try {
    return (await promisify(execFile)("git", args, { cwd, env, signal })).stdout;
  } catch {
    signal.throwIfAborted();
    return undefined;
  }
}
