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
import { CliError } from "../session/cli-error.ts";
import { places } from "./places.ts";
import { removeWithFolder, type Step } from "./steps.ts";

type Places = Readonly<Record<"copies" | "command", string>>;

/**
 * Makes the package in `root`, with that Node, this machine's command. It is copied, since root
 * must not run what a user or npm's cache may change; and beside the one before, from which a
 * running proxy still loads.
 */
export async function copying(
  root: string,
  node: string,
  at: Places = places,
): Promise<readonly Step[]> {
  refuseUnbuilt(root);
  const { names, copy, program } = copyOf(root, at);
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
  const step: Step = {
    says: `copy the program and its Node to ${copy}`,
    take: async () => {
      createDirectorySync(dirname(copy), { mode: 0o755 });
      await createAtomic(copy, build);
    },
    undo: () => removeWithFolder(copy),
  };
  return [...(existsSync(copy) ? [] : [step]), ...(await linking(at.command, program))];
}

/** What is copied of the package in `root`, and the folder that its content names. */
export function copyOf(root: string, at: Places = places) {
  const names = filesIn(root, ["{bin,dist}/**", "deploy/skein.service", "package.json", "LICENSE"]);
  const hash = createHash("sha256");
  for (const name of names) hash.update(`${name}\0`).update(readFileSync(join(root, name)));
  const copy = join(at.copies, hash.digest("hex").slice(0, 12));
  return { names, copy, program: join(copy, "bin/skein") };
}

/**
 * Whether this process is the machine's command, led to the version that an upgrade has brought.
 * That is no new package: as the installed one it would end the way back.
 */
export async function isLedByCommand(
  { SKEIN_INSTALLED: from }: NodeJS.ProcessEnv,
  at: Places = places,
): Promise<boolean> {
  if (from === undefined || dirname(from) !== (await realpath(at.copies).catch(() => "")))
    return false;
  return (await realpath(at.command).catch(() => "")) === join(from, "bin/skein");
}

function filesIn(cwd: string, patterns: readonly string[]): readonly string[] {
  return globSync(patterns, { cwd })
    .filter((name) => statSync(join(cwd, name)).isFile())
    .sort();
}

/** A checkout runs its sources, and what is installed has to be the same. */
function refuseUnbuilt(root: string): void {
  const timeOf = (name: string) =>
    statSync(join(root, name), { throwIfNoEntry: false })?.mtimeMs ?? 0;
  const builtAtMs = timeOf("dist/main.mjs");
  if (filesIn(root, ["src/**"]).every((name) => timeOf(name) <= builtAtMs)) return;
  throw new CliError(
    "usage",
    `The sources in ${root} are not built as they are now. Run there: npm run build`,
  );
}

async function linking(link: string, target: string): Promise<readonly Step[]> {
  const before = await readlink(link).catch((error: unknown) => {
    if (codeOf(error) === "ENOENT") return undefined;
    throw new CliError("conflict", `${link} is no link, and would be lost. Move it away first.`);
  });
  if (before === target) return [];
  const point = async (to: string) => {
    createDirectorySync(dirname(link), { mode: 0o755 });
    await createAtomic(link, (temporary) => symlink(to, temporary));
  };
  const undo = () => (before === undefined ? rm(link, { force: true }) : point(before));
  return [{ says: `link ${link} to ${target}`, take: () => point(target), undo }];
}

/** Those that are not the command, and from which no process was started. */
export async function removeUnusedCopies(at: Places = places): Promise<void> {
  const used = [await readlink(at.command)];
  for (const id of (await readdir("/proc")).filter((name) => /^\d+$/.test(name))) {
    used.push(await readFile(`/proc/${id}/cmdline`, "utf8").catch(() => ""));
  }
  for (const name of await readdir(at.copies)) {
    const copy = join(at.copies, name);
    const isOurs = /^[0-9a-f]{12}(\.new)?$/.test(name);
    if (isOurs && !used.some((text) => text.includes(`${copy}/`)))
      await rm(copy, { recursive: true });
  }
}
