// Builds the disk image of a Debian 13 server, which the long tier boots under QEMU.

import { hash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempDisposableSync, readFileSync, renameSync } from "node:fs";
import { dirname, join } from "node:path";
import { findMirror } from "../engines/unpack.ts";
import { run } from "../run.ts";

const recipe = join(import.meta.dirname, "build-image.sh");
const recipeDigest = hash("sha256", readFileSync(recipe)).slice(0, 12);

/** Holds `disk.img`, `kernel`, `initrd` and the SSH `key`. A changed recipe gets a new directory. */
export const vmImageDirectory = `/var/cache/skein-test/vm-${recipeDigest}`;

/** The image is for amd64, and its packages are configured by running them on this host. */
export const canBuildVmImage = process.arch === "x64";

/** Returns why the virtual machine cannot run, or undefined if it can. */
export function vmUnavailable(): string | undefined {
  if (!canBuildVmImage) return "needs an amd64 host";
  if (process.getuid?.() !== 0) return "needs root to read the virtual machine's SSH key";
  if (existsSync(vmImageDirectory)) return undefined;
  return "needs the virtual machine's image: npm run setup:test -- --long --yes";
}

/** The image's directory appears only when it is complete. */
export async function buildVmImage(): Promise<void> {
  mkdirSync(dirname(vmImageDirectory), { recursive: true });
  using scratch = mkdtempDisposableSync(`${vmImageDirectory}-`);
  // In a mount namespace, a failed build leaves nothing mounted in the directory that gets deleted.
  const status = await run("unshare", ["--mount", "sh", recipe, scratch.path, await findMirror()]);
  if (status !== 0) throw new Error(`${recipe} failed with status ${status}.`);
  renameSync(join(scratch.path, "image"), vmImageDirectory);
}
