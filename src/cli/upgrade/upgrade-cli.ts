import { existsSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { pinnedNode, readPackageManifest } from "../../features/upgrade/io/package.ts";
import { queryPackageVersion, stageRelease } from "../../features/upgrade/io/stage.ts";
import { redirectCli } from "../../features/upgrade/io/version-store.ts";
import type { Session } from "../session/session.ts";
import type { LoadedPackage } from "./packages.ts";

/**
 * Switches this user's `skein` command to the package, or back to the installed version without
 * one. The user gets a separate copy, because files of another user's daemon must not be run.
 */
export async function upgradeLocalCli(
  { environment }: Session,
  newPackage: LoadedPackage | undefined,
): Promise<void> {
  const root = dirname(import.meta.dirname);
  const { HOME: home, SKEIN_INSTALLED: installed = root } = environment;
  // A source checkout always runs its own code.
  if (home === undefined || !existsSync(join(root, "dist"))) return;
  const directory = join(home, ".cache", "skein", "versions");
  redirectCli(directory, undefined);
  if (
    newPackage === undefined ||
    (await queryPackageVersion(installed)) === newPackage.version.name
  )
    return;
  const { arch, platform } = process;
  const { release, blobs } = await newPackage.uploadFor({
    arch,
    platform,
    node: pinnedNode(readPackageManifest(root), arch, platform),
  });
  await stageRelease(release, {
    directory,
    kept: [basename(root)],
    read: (blob) => blobs.filter(({ digest }) => digest === blob.digest).map(({ bytes }) => bytes),
  });
  redirectCli(directory, { from: installed, to: release.name });
}
