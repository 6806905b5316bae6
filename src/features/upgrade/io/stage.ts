import { type ExecFileException, execFile } from "node:child_process";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import {
  constants,
  copyFile,
  link,
  mkdir,
  mkdtemp,
  readdir,
  rename,
  rm,
  writeFile,
} from "node:fs/promises";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import type { ReleasePackage } from "../../../api/contract/cluster/upgrade.ts";
import type { BlobRef, Bytes } from "../../../lib/blob-ref.ts";
import { backoffMs, messageOf } from "../../../lib/index.ts";
import { createAtomic, createDirectorySync } from "../../../lib/io/atomic-file.ts";
import { UpgradeError } from "../index.ts";
import { formatExitCause } from "./exit-cause.ts";
import { nodePackage, programPath, readPackageManifest } from "./package.ts";
import { readTarballFiles } from "./tarball.ts";

const versionTimeoutMs = 30_000;
/** The shell's exit status if `bin/skein` finds its Node.js, but cannot execute it. */
const cannotExecuteStatus = 126;
const maxBusyRetries = 7;
const busyBackoff = { initialMs: 50, maxMs: 3_200 };

export type ReadBlob = (blob: BlobRef) => Bytes;

/**
 * Unpacks a release with its Node.js into `directory`, and prunes the versions that are not `kept`.
 * A version appears under its name only once it is complete, durable and has run `--version`.
 */
export async function stageRelease(
  release: ReleasePackage,
  {
    directory,
    kept,
    read,
  }: {
    readonly directory: string;
    readonly kept: readonly (string | undefined)[];
    readonly read: ReadBlob;
  },
): Promise<void> {
  const { name } = release;
  if (existsSync(join(directory, name))) return;
  createDirectorySync(directory);
  await prune(directory, kept);
  const build = async (draft: string) => {
    await mkdir(draft, 0o700);
    for await (const { path, bytes } of readTarballFiles(read(release.package))) {
      await mkdir(dirname(join(draft, path)), { recursive: true, mode: 0o755 });
      await writeFile(join(draft, path), bytes, { mode: path.startsWith("bin/") ? 0o755 : 0o644 });
    }
    const manifest = { ...readPackageManifest(draft), version: name };
    await writeFile(join(draft, "package.json"), JSON.stringify(manifest, undefined, 2));
    await addNode(draft, release.node && read(release.node));
    const reported = await queryPackageVersion(draft);
    if (reported !== name) throw new Error(`it reports version "${reported.slice(0, 80)}"`);
  };
  const temporary = join(directory, `skein-draft-${randomBytes(3).toString("hex")}`);
  try {
    await createAtomic(join(directory, name), build, { temporary });
  } catch (cause) {
    throw new UpgradeError(
      "conflict",
      `${name}, unpacked into ${directory}, cannot be used: ${messageOf(cause)}. Fix that, then run the upgrade again.`,
      { cause },
    );
  }
}

async function prune(directory: string, kept: readonly (string | undefined)[]): Promise<void> {
  for (const entry of await readdir(directory, { withFileTypes: true })) {
    if (!entry.isDirectory() || kept.includes(entry.name)) continue;
    if (!isManagedEntry(directory, entry.name)) continue;
    // Rename first, so that a partly deleted version never appears under its name.
    const trash = await mkdtemp(join(directory, "skein-waste-"));
    await rename(join(directory, entry.name), trash);
    await rm(trash, { recursive: true });
  }
}

/** A user-chosen data directory may already have had an unrelated `versions` folder. */
function isManagedEntry(directory: string, name: string): boolean {
  if (/^skein-(draft|waste)-[A-Za-z0-9]{6}$/.test(name)) return true;
  try {
    return (
      /\+[0-9a-f]{8}$/.test(name) && readPackageManifest(join(directory, name)).version === name
    );
  } catch {
    return false;
  }
}

async function addNode(root: string, tarball: Bytes | undefined): Promise<void> {
  const name = nodePackage(process.arch, process.platform);
  const node = join(root, "node_modules", name, "bin", "node");
  await mkdir(dirname(node), { recursive: true, mode: 0o755 });
  // A package may bundle it.
  await rm(node, { force: true });
  if (tarball === undefined) {
    await link(process.execPath, node).catch(() =>
      copyFile(process.execPath, node, constants.COPYFILE_FICLONE),
    );
    return;
  }
  for await (const { path, bytes } of readTarballFiles(tarball)) {
    if (path === "bin/node") await writeFile(node, bytes, { mode: 0o755 });
  }
  if (!existsSync(node)) throw new Error("its Node.js package has no bin/node");
}

/**
 * Runs the package's `skein --version`.
 *
 * Linux refuses to execute a file that is open for writing. A process that was forked while the
 * package was unpacked holds such a descriptor until its own `exec` completes, so the refusal can
 * outlast our `close`. It is retried for about six seconds.
 */
export async function queryPackageVersion(root: string): Promise<string> {
  const options = { timeout: versionTimeoutMs, killSignal: "SIGKILL" } as const;
  for (let retry = 0; ; retry += 1) {
    try {
      const { stdout } = await promisify(execFile)(programPath(root), ["--version"], options);
      return stdout.trim();
    } catch (cause) {
      const failure = cause as ExecFileException;
      const mayBeBusy = failure.code === "ETXTBSY" || failure.code === cannotExecuteStatus;
      if (!mayBeBusy || retry === maxBusyRetries)
        throw new Error(describeVersionFailure(failure), { cause });
    }
    await sleep(backoffMs(retry, busyBackoff));
  }
}

function describeVersionFailure({ killed, code, stderr, message }: ExecFileException): string {
  if (killed) return "running it with --version timed out";
  if (code === "EACCES") return "programs cannot be executed there (mount it without noexec)";
  return `running it with --version failed${formatExitCause(String(stderr ?? message))}`;
}
