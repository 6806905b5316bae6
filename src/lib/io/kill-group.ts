import { codeOf } from "../errors.ts";

/**
 * Signals the process group of a child that was spawned with `detached`. A child that failed to
 * spawn has no `pid`, and then nothing happens.
 */
export function killGroup(pid: number | undefined, signal: NodeJS.Signals = "SIGKILL"): void {
  if (pid === undefined) return;
  try {
    process.kill(-pid, signal);
  } catch (error) {
    // The group has just ended, or has changed to a user whom this process may not signal.
    if (codeOf(error) !== "ESRCH" && codeOf(error) !== "EPERM") throw error;
  }
}
