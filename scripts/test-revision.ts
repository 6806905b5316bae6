// Names the code in the checkout, so that a result says what was tested.

import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { root } from "./run.ts";

/** The commit, and a hash of the uncommitted changes. Of a new file, only the name counts. */
export function describeRevision(directory = root): string {
  const git = (...args: readonly string[]) =>
    spawnSync("git", ["--no-optional-locks", ...args], {
      cwd: directory,
      encoding: "utf8",
      maxBuffer: 2 ** 28,
    }).stdout ?? "";
  const commit = git("rev-parse", "--short", "HEAD").trim();
  if (commit === "") return "an unknown commit";
  const status = git("status", "--porcelain");
  if (status === "") return `commit ${commit}`;
  const changes = createHash("sha256").update(status).update(git("diff", "HEAD")).digest("hex");
  return `commit ${commit} with uncommitted changes (${changes.slice(0, 6)})`;
}
