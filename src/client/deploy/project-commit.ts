import { resolve } from "node:path";
import type { DeployContext } from "../../api/client/deploy-context.ts";
import type { ParseManifestOptions } from "../../compose/parse-manifest.ts";
import { findBuildCommit, hasUncommittedChanges } from "./images/build-commit.ts";

/** The commit of a project's checkout, with `-dirty` if that has uncommitted changes. */
export async function findProjectCommit(
  context: DeployContext,
  { files, projectPath = "" }: ParseManifestOptions,
): Promise<string | undefined> {
  if (files.every(({ name }) => name === "-")) return undefined;
  const directory = resolve(context.workingDirectory, projectPath);
  const commit = await findBuildCommit(context, directory, 0);
  if (commit === undefined) return undefined;
  return (await hasUncommittedChanges(context, directory)) ? `${commit.id}-dirty` : commit.id;
}
