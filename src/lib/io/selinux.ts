// Sets the SELinux labels of files that Skein creates. Does nothing where SELinux is disabled.

import { existsSync, readFileSync } from "node:fs";
import type { Abortable } from "../async.ts";
import { runProgram } from "./run-program.ts";

const thisHost = { isEnabled: () => isSelinuxEnabled(), run: runProgram };

/**
 * A kernel may start SELinux on a system that has neither a policy nor its tools. Until a policy is
 * loaded, every process has the context `kernel`.
 */
export function isSelinuxEnabled(root = ""): boolean {
  if (!existsSync(`${root}/sys/fs/selinux/enforce`)) return false;
  return readFileSync(`${root}/proc/self/attr/current`, "utf8") !== "kernel\0";
}

/**
 * Applies the policy's labels to a directory tree. A new file inherits its directory's label, and
 * systemd does not run a service from a file that is labeled as a library.
 */
export async function restoreLabels(directory: string, host = thisHost): Promise<void> {
  if (host.isEnabled()) await host.run(["restorecon", "-R", directory]);
}

/** Lets confined containers use bind-mounted trees, like Docker's `z`. Follows no symbolic link. */
export async function labelForContainers(
  paths: readonly string[],
  options: Abortable,
  host = thisHost,
): Promise<void> {
  if (paths.length > 0 && host.isEnabled())
    await host.run(["chcon", "-R", "-h", "-t", "container_file_t", "--", ...paths], options);
}
