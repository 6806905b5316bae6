// Spawns the processes that must outlive the daemon.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, fstatSync, ftruncateSync, openSync } from "node:fs";
import { inheritOomScore } from "./oom-score.ts";

/** A larger log is truncated when the next process starts. */
const logMaxBytes = 16 * 1024 * 1024;

/**
 * Starts a process in a new session, unaffected by the daemon's exit or its terminal's signals. Its
 * output is appended to the log file. The caller must close the IPC channel.
 */
export async function spawnDetached(
  command: readonly string[],
  logPath: string,
): Promise<ChildProcess> {
  const [program, ...args] = command;
  if (program === undefined) throw new Error("The command to start is empty.");
  const log = openSync(logPath, "a", 0o600);
  try {
    if (fstatSync(log).size > logMaxBytes) ftruncateSync(log);
    const child = inheritOomScore(() =>
      spawn(program, args, {
        detached: true,
        stdio: ["ignore", log, log, "ipc"],
        // The daemon limits malloc to one arena, on which the child's threads would contend.
        env: { ...process.env, MALLOC_ARENA_MAX: undefined },
      }),
    );
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    child.once("spawn", resolve);
    child.once("error", reject);
    await promise;
    child.unref();
    return child;
  } finally {
    closeSync(log);
  }
}
