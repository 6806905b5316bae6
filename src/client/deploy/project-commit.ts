// Finds the Git commit of a project's files, for the record of its release.

import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { DeployContext } from "../../api/client/deploy-context.ts";
import type { ParseManifestOptions } from "../../compose/parse-manifest.ts";
import { findBuildCommit, hasUncommittedChanges } from "./images/build-commit.ts";

/** `git status` usually needs less, but may take seconds in a large checkout. */
const statusWaitMs = 50;

/** Asks Git while the deploy is being prepared. Disposing it stops Git. */
export class CommitLookup implements Disposable {
  readonly #done = new AbortController();
  readonly #id: Promise<string | undefined>;
  readonly #isDirty: Promise<boolean>;

  constructor(context: DeployContext, { files, projectPath = "" }: ParseManifestOptions) {
    const git = { ...context, signal: AbortSignal.any([context.signal, this.#done.signal]) };
    const directory = resolve(context.workingDirectory, projectPath);
    this.#id = files.every(({ name }) => name === "-")
      ? Promise.resolve(undefined)
      : findBuildCommit(git, directory, 0);
    this.#isDirty = this.#id.then(
      (id) => id !== undefined && hasUncommittedChanges(git, directory),
    );
    // The Git commands reject only when aborted, which `read` reports if the result is still
    // needed.
    this.#isDirty.catch(() => undefined);
  }

  /**
   * Returns the commit, with `-dirty` if the checkout has uncommitted changes. It waits for a slow
   * Git only if the deploy `hasChanges`, since otherwise nothing records the commit.
   */
  async read(hasChanges: () => Promise<boolean>): Promise<string | undefined> {
    const id = await this.#id;
    if (id === undefined) return undefined;
    const early = await Promise.race([
      this.#isDirty,
      sleep(statusWaitMs, undefined, { ref: false }),
    ]);
    if (early === undefined && !(await hasChanges())) return undefined;
    return (await this.#isDirty) ? `${id}-dirty` : id;
  }

  [Symbol.dispose](): void {
    this.#done.abort();
  }
}
