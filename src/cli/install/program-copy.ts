import { createHash } from "node:crypto";
import { existsSync, globSync, readFileSync, statSync } from "node:fs";
import {
  mkdir,
  readdir,
  readFile,
  readlink,
  realpath,
  rm,
  symlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join } from "node:path";
import { codeOf } from "../../lib/index.ts";
import { createAtomic, createDirectorySync } from "../../lib/io/atomic-file.ts";
import { restoreLabels } from "../../lib/io/selinux.ts";
import { CliError } from "../session/cli-error.ts";
import { installPaths } from "./paths.ts";
import { type InstallStep, removeWithFolder } from "./steps.ts";

type CopyPaths = Readonly<Record<"copies" | "command", string>>;

/**
 * Plans copying the package in `root` and its Node to a system folder, and linking the command.
 * Root must not run files that a user or npm's cache can change. The previous copy stays, because a
 * running proxy still loads from it.
 */
export async function planProgramCopy(
  root: string,
  node: string,
  paths: CopyPaths = installPaths,
): Promise<readonly InstallStep[]> {
  rejectStaleBuild(root);
  const { names, copy, program } = locateProgramCopy(root, paths);
  const files = new Map(names.map((name) => [name, join(root, name)]));
  files.set(`node_modules/node-linux-${process.arch}/bin/node`, node);
  const build = async (draft: string) => {
    for (const [name, source] of files) {
      await mkdir(dirname(join(draft, name)), { recursive: true });
      // Not `copyFile`, which keeps the owner and the mode.
      const mode = dirname(name).endsWith("bin") ? 0o755 : 0o644;
      await writeFile(join(draft, name), await readFile(source), { mode });
    }
  };
  const step: InstallStep = {
    description: `copy the program and its Node to ${copy}`,
    apply: async () => {
      createDirectorySync(dirname(copy), { mode: 0o755 });
      await createAtomic(copy, build);
      await restoreLabels(copy);
    },
    undo: () => removeWithFolder(copy),
  };
  return [...(existsSync(copy) ? [] : [step]), ...(await planLink(paths.command, program))];
}

/** Returns the files to copy and their content-addressed destination. */
export function locateProgramCopy(root: string, paths: CopyPaths = installPaths) {
  const names = listFiles(root, [
    "{bin,dist}/**",
    "deploy/skein.service",
    "package.json",
    "LICENSE",
  ]);
  const hash = createHash("sha256");
  for (const name of names) hash.update(`${name}\0`).update(readFileSync(join(root, name)));
  const copy = join(paths.copies, hash.digest("hex").slice(0, 12));
  return { names, copy, program: join(copy, "bin/skein") };
}

/**
 * Whether the installed command delegated to this process, an upgraded version. That is not a new
 * package: installing it would prevent a rollback.
 */
export async function isDelegatedUpgrade(
  { SKEIN_INSTALLED: from }: NodeJS.ProcessEnv,
  paths: CopyPaths = installPaths,
): Promise<boolean> {
  if (from === undefined || dirname(from) !== (await realpath(paths.copies).catch(() => "")))
    return false;
  return (await realpath(paths.command).catch(() => "")) === join(from, "bin/skein");
}

function listFiles(cwd: string, patterns: readonly string[]): readonly string[] {
  return globSync(patterns, { cwd })
    .filter((name) => statSync(join(cwd, name)).isFile())
    .sort();
}

/** Rejects a checkout whose build is older than the sources that it runs. */
function rejectStaleBuild(root: string): void {
  const timeOf = (name: string) =>
    statSync(join(root, name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const builtAtMs = timeOf("dist/main.mjs");
  if (listFiles(root, ["src/**"]).every((name) => timeOf(name) <= builtAtMs)) return;
  throw new CliError(
    "usage",
    `The build in ${root} is missing or older than its sources. Run there: npm run build`,
  );
}

async function planLink(link: string, target: string): Promise<readonly InstallStep[]> {
  const before = await readlink(link).catch((error: unknown) => {
    if (codeOf(error) === "ENOENT") return undefined;
    throw new CliError(
      "conflict",
      `${link} is not a link, and would be overwritten. Move it away first.`,
    );
  });
  if (before === target) return [];
  const point = async (to: string) => {
    createDirectorySync(dirname(link), { mode: 0o755 });
    await createAtomic(link, (temporary) => symlink(to, temporary));
  };
  const undo = () => (before === undefined ? rm(link, { force: true }) : point(before));
  return [{ description: `link ${link} to ${target}`, apply: () => point(target), undo }];
}

/** Removes the copies that neither the command link nor a running process uses. */
export async function removeUnusedCopies(paths: CopyPaths = installPaths): Promise<void> {
  const used = [await readlink(paths.command)];
  for (const id of (await readdir("/proc")).filter((name) => /^\d+$/.test(name))) {
    used.push(await readFile(`/proc/${id}/cmdline`, "utf8").catch(() => ""));
  }
  for (const name of await readdir(paths.copies)) {
    const copy = join(paths.copies, name);
    const isOurs = /^[0-9a-f]{12}(\.new)?$/.test(name);
    if (isOurs && !used.some((text) => text.includes(`${copy}/`)))
      await rm(copy, { recursive: true });
  }
}
