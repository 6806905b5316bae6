// Keeps the wait program in the data directory, from where containers mount it.

import { hash } from "node:crypto";
import { join } from "node:path";
import type { Abortable } from "../../../../../lib/index.ts";
import { createDirectorySync, writeFileAtomic } from "../../../../../lib/io/atomic-file.ts";
import { labelForContainers } from "../../../../../lib/io/selinux.ts";
import { buildWaitExecutable, hostArchitecture } from "../programs/executables.ts";
import { permitCapabilities } from "../programs/file-capabilities.ts";
import { assignedFlag } from "./assign-address.ts";

export const waitProgramName = "skein-wait";
/** After this, the command runs with the bridge address, so that it starts without a daemon too. */
const waitTimeoutMs = 30_000;

/**
 * `capable` has file capabilities. It is only for commands that have some too, because the kernel
 * lowers the stack limit of such a program, and clears its ambient capabilities.
 */
export type WaitVariant = "plain" | "capable";

/**
 * Returns the program's path. The file stays, and is named by its content, so that a container
 * restarts with the program that it was created with.
 */
export async function installWaitProgram(
  directory: string,
  variant: WaitVariant,
  options: Abortable,
): Promise<string> {
  const executable = buildWaitExecutable(hostArchitecture, assignedFlag, waitTimeoutMs);
  if (executable === undefined) throw new Error(`${hostArchitecture} is not supported`);
  const digest = hash("sha256", executable).slice(0, 8);
  const path = join(directory, `${waitProgramName}-${variant}-${digest}`);
  createDirectorySync(directory);
  await writeFileAtomic(path, executable, { mode: 0o555 });
  if (variant === "capable") await permitCapabilities(path);
  await labelForContainers([path], options);
  return path;
}
