// Copies the ACLs, extended attributes, pipes and devices of a tree, for which Node.js has no calls.

import { existsSync } from "node:fs";
import { mkdir } from "node:fs/promises";
import { basename, dirname } from "node:path";
import type { Abortable } from "../../../../lib/index.ts";
import { findLinkGuard } from "../../../../lib/io/link-guard.ts";
import { runProgram } from "../../../../lib/io/run-program.ts";
import { timeoutSignal } from "../../../../lib/io/system.ts";
import type { StagedTree } from "./mirror-thread.ts";
import { pathIn, withAncestors } from "./walk-tree.ts";

const copyCommand = ["cp", "--archive", "--no-preserve=links", "--attributes-only"];
const tarFlags = "--format=posix --numeric-owner --acls --xattrs --xattrs-include=*";
/** cp can leave out no directory's contents, and tar no file's. */
const copyDirectories = `set -f; tar -c ${tarFlags} --no-recursion --null -T - | tar -xp ${tarFlags} -C "$0"`;
const copyFiles = `xargs -0 ${copyCommand.join(" ")} --parents -t "$0" --`;
/** The tree is in use again. */
const vanished = /No such file or directory|replaced while being copied|due to previous errors/;
/** cp would wait forever for a pipe that has taken the place of a file. */
const timeoutMs = 600_000;

/** Reads them from the tree as it is now, into `attributes`. */
export async function collectAttributes(
  { root, only, attributes }: StagedTree,
  options: Abortable,
): Promise<void> {
  const parent = dirname(attributes);
  await mkdir(parent, { recursive: true });
  const run = await openTree(root, options);
  if (only === undefined) return await run([...copyCommand, "-T", root, attributes]);
  const directories = new Set(only.flatMap((path) => withAncestors(path).slice(0, -1)));
  await run(["sh", "-c", copyDirectories, parent], [...directories]);
  await run(["sh", "-c", copyFiles, parent], only);
}

/** Gives those of a tree's directories to the same paths under `copy`, which has the root's name. */
export async function copyDirectoryAttributes(
  { root, copy }: Pick<StagedTree, "root" | "copy">,
  directories: readonly string[],
  options: Abortable,
): Promise<void> {
  const run = await openTree(root, options);
  await run(["sh", "-c", copyDirectories, dirname(copy)], directories);
}

/** Returns what runs a command on a tree in use, with paths of the tree as its input. */
async function openTree(root: string, options: Abortable) {
  const guard = await findLinkGuard([root], options);
  const signal = timeoutSignal(timeoutMs, options.signal);
  return async (command: readonly string[], paths: readonly string[] = []) => {
    async function* input() {
      for (const path of paths) yield pathIn(basename(root), `${path}\0`);
    }
    let stderr = "";
    const onStderr = (chunk: string) => {
      stderr += chunk;
    };
    const running = { cwd: dirname(root), input: input(), onStderr, signal };
    await runProgram([...guard, ...command], running).catch((error: unknown) => {
      const lines = stderr.trimEnd().split("\n");
      if (signal.aborted || !lines.every((line) => vanished.test(line))) throw error;
    });
  };
}

/** Gives them to the copy, once `attributes` has nothing else than the copy should. */
export async function applyAttributes({ attributes, copy }: StagedTree, options: Abortable) {
  if (existsSync(attributes)) await runProgram([...copyCommand, "-T", attributes, copy], options);
}
