import { execFileSync, spawnSync } from "node:child_process";
import { mkdirSync, readFileSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { root } from "../../scripts/run.ts";

export type Release = { readonly version: string; readonly commit: string };

export const releases = {
  "0.1": { version: "0.1.0", commit: "7f83205" },
  "0.2": { version: "0.2.0", commit: "5981e792" },
  "0.3": { version: "0.3.0", commit: "98ce1d67" },
  "0.4": { version: "0.4.0", commit: "cede891cd" },
  "0.5": { version: "0.5.0", commit: "d549d4650" },
  "0.6": { version: "0.6.0", commit: "b622c8ec7" },
} as const satisfies Record<string, Release>;

/** The only release whose daemons work together with this checkout's. */
export const previousRelease: Release = releases["0.6"];

/**
 * Extracts a release's sources, linked to the current `node_modules`. Returns the path of its CLI.
 */
export function checkOutRelease(directory: string, commit: string): string | undefined {
  const archive = spawnSync("git", ["archive", commit], { cwd: root, maxBuffer: 64 << 20 });
  if (archive.status !== 0) return undefined;
  const path = join(directory, "release");
  mkdirSync(path);
  spawnSync("tar", ["-x", "-C", path], { input: archive.stdout });
  symlinkSync(join(root, "node_modules"), join(path, "node_modules"));
  return join(path, "bin", "skein");
}

/** Like `checkOutRelease`, for a test that cannot run without the release. */
export function requireRelease(directory: string, { version, commit }: Release): string {
  const program = checkOutRelease(directory, commit);
  if (program !== undefined) return program;
  throw new Error(`Git has no release ${version} (commit ${commit}). Run: git fetch --unshallow`);
}

export function archiveOf(name: string): string {
  return join(import.meta.dirname, `${name}.tar.br`);
}

export function extractArchive(name: string, directory: string): void {
  const input = brotliDecompressSync(readFileSync(archiveOf(name)));
  execFileSync("tar", ["-x", "--xattrs", "-C", directory], { input });
}
