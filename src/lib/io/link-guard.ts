// Keeps programs that open files by name inside the directories that they are meant to read.

import type { Abortable } from "../index.ts";
import { runProgram } from "./run-program.ts";
import { timeoutSignal } from "./system.ts";

const bindWithoutLinks = 'mount --rbind -o nosymfollow "$0" "$0" && exec "$@"';

/**
 * A wrapper under which the kernel follows no symbolic link in these paths. A task could otherwise
 * swap a directory for a link, and get the host's files into its backup. Empty if this process may
 * not mount.
 */
export async function findLinkGuard(
  paths: readonly string[],
  options: Abortable,
): Promise<readonly string[]> {
  const binds = paths.flatMap((path) => ["sh", "-c", bindWithoutLinks, path]);
  const wrapper = ["unshare", "--mount", "--propagation", "slave", ...binds];
  try {
    await runProgram([...wrapper, "true"], { signal: timeoutSignal(30_000, options.signal) });
    return wrapper;
  } catch {
    options.signal.throwIfAborted();
    return [];
  }
}
