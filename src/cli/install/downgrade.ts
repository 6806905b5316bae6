import { existsSync, realpathSync } from "node:fs";
import { dirname, join } from "node:path";
import { isOlderRelease } from "../../features/upgrade/index.ts";
import { readPackageVersion, VersionStore } from "../../features/upgrade/io/version-store.ts";
import { CliError } from "../session/cli-error.ts";

/**
 * Throws if installing the package in `root` would start an older release than the node runs.
 * `command` is the link to the installed program.
 */
export function refuseDowngrade(root: string, dataDirectory: string, command: string): void {
  const { current, next } = findVersionChange(root, dataDirectory, command);
  if (current === undefined || !isOlderRelease(next, current)) return;
  throw new CliError(
    "conflict",
    `This package would downgrade the node from ${current} to ${next}. Nothing was changed. Install a newer package, or add --allow-downgrade.`,
  );
}

/** The version that the node runs, if any, and the one that installing `root` would start. */
export function findVersionChange(
  root: string,
  dataDirectory: string,
  command: string,
): { readonly current: string | undefined; readonly next: string } {
  const versions = new VersionStore(dataDirectory, root);
  const current = versions.lastWritten()?.current.name ?? findInstalledVersion(command);
  // Installing the same package again keeps the version that it was upgraded to.
  return { current, next: versions.read().current.name };
}

function findInstalledVersion(command: string): string | undefined {
  if (!existsSync(command)) return undefined;
  const root = dirname(dirname(realpathSync(command)));
  return existsSync(join(root, "deploy/skein.service")) ? readPackageVersion(root).name : undefined;
}
