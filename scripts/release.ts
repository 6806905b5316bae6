/** `npm run release`: builds the files of a release from the current commit. */

import { execFileSync } from "node:child_process";
import { resolve } from "node:path";
import { parseArgs } from "node:util";
import { messageOf } from "../src/lib/index.ts";
import { buildReleaseFiles } from "./release/files.ts";
import { root } from "./run.ts";

function git(...args: readonly string[]): string {
  return execFileSync("git", args, { cwd: root, encoding: "utf8" }).trimEnd();
}

try {
  const { values } = parseArgs({ options: { out: { type: "string", default: "release" } } });
  // npm packs untracked files too.
  const changes = git("status", "--porcelain");
  if (changes !== "")
    throw new Error(`A release is built from a commit. Commit or remove these:\n${changes}`);
  // dpkg-deb then records the commit's time, so that a rebuild has the same checksums.
  process.env["SOURCE_DATE_EPOCH"] ??= git("log", "-1", "--format=%ct");
  console.log(buildReleaseFiles(resolve(root, values.out)).join("\n"));
} catch (error) {
  console.error(`skein: ${messageOf(error)}`);
  process.exitCode = 2;
}
