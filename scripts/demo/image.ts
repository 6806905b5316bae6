// Builds the two versions of the demo's service, as images or for the process runtime.

import { execFileSync, spawnSync } from "node:child_process";
import { chmodSync, copyFileSync, cpSync, mkdirSync, realpathSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

const app = join(dirname(fileURLToPath(import.meta.url)), "app.js");

export const demoRepository = "skein-demo/hello";
const demoImages = [`${demoRepository}:1`, `${demoRepository}:2`] as const;

/** The label of the demo's containers. Its value is the name of the demo's directory. */
export const demoLabel = "skein-demo";

/** Whether a container engine responds on this host. */
export function hasEngine(): boolean {
  return spawnSync("docker", ["version"], { stdio: "ignore", timeout: 10_000 }).status === 0;
}

/**
 * Creates two "images" for the process runtime, directories with a `run` file, and returns their
 * paths.
 */
export function makeDirectories(directory: string): readonly [string, string] {
  return ["1", "2"].map((version) => {
    const folder = join(directory, `hello-${version}`);
    mkdirSync(folder, { recursive: true });
    copyFileSync(app, join(folder, "app.cjs"));
    const run = join(folder, "run");
    const script = [
      "#!/bin/sh",
      `VERSION=${version} exec "${process.execPath}" "${folder}/app.cjs"`,
      "",
    ].join("\n");
    writeFileSync(run, script);
    chmodSync(run, 0o755);
    return folder;
  }) as [string, string];
}

/**
 * Builds two images from this host's Node.js and its shared libraries, so no registry is needed.
 */
export function makeImages(directory: string): readonly [string, string] {
  const rootfs = join(directory, "rootfs");
  for (const file of [process.execPath, ...listSharedLibraries(process.execPath)]) {
    const target = join(rootfs, file === process.execPath ? "/bin/node" : file);
    mkdirSync(dirname(target), { recursive: true });
    cpSync(realpathSync(file), target);
  }
  copyFileSync(app, join(rootfs, "app.cjs"));
  for (const [index, name] of demoImages.entries()) {
    const changes = [`ENV VERSION=${index + 1}`, "EXPOSE 8080", 'CMD ["/bin/node", "/app.cjs"]'];
    execFileSync("sh", [
      "-c",
      'tar -C "$1" -c . | docker import --change "$2" --change "$3" --change "$4" - "$5" >/dev/null',
      "sh",
      rootfs,
      ...changes,
      name,
    ]);
  }
  return demoImages;
}

export function listSharedLibraries(binary: string): readonly string[] {
  const listing = execFileSync("ldd", [binary], { encoding: "utf8" });
  return [...listing.matchAll(/(\/[^\s]+\.so[^\s]*)/g)].map((match) => match[1] ?? "");
}
