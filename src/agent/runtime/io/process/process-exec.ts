// Runs health check commands for the process runtime.

import { spawn } from "node:child_process";
import { type Abortable, codeOf, messageOf, onAbort } from "../../../../lib/index.ts";
import { killGroup } from "../../../../lib/io/kill-group.ts";
import type { ExecResult } from "../../container-runtime.ts";

const maxOutputBytes = 4 * 1024;
/** The shell's exit code for a missing command. */
const notFoundExitCode = 127;
const signalExitCode = 128 + 9;

/** Runs a command to completion, with a container's working directory and environment. */
export async function execOnHost(
  argv: readonly string[],
  container: {
    readonly workingDirectory: string;
    readonly environment: Readonly<Record<string, string>>;
  },
  { signal }: Abortable,
): Promise<ExecResult> {
  signal.throwIfAborted();
  const [command = "", ...rest] = argv;
  const { promise, resolve, reject } = Promise.withResolvers<ExecResult>();
  const child = spawn(command, rest, {
    cwd: container.workingDirectory,
    env: container.environment,
    detached: true, // A new process group, so that a hung check is killed with its children.
    stdio: ["ignore", "pipe", "pipe"],
  });
  const kept: Buffer[] = [];
  let remainingBytes = maxOutputBytes;
  const keep = (chunk: Buffer) => {
    kept.push(chunk.subarray(0, remainingBytes));
    remainingBytes -= Math.min(remainingBytes, chunk.length);
  };
  child.stdout.on("data", keep);
  child.stderr.on("data", keep);
  child.once("error", (error) => {
    // These are failures of the command, like an exit code. Other errors are the host's.
    const isCommandError = codeOf(error) === "ENOENT" || codeOf(error) === "EACCES";
    if (isCommandError) resolve({ exitCode: notFoundExitCode, output: messageOf(error) });
    else reject(error);
  });
  child.once("close", (exitCode) => {
    resolve({
      exitCode: exitCode ?? signalExitCode,
      output: Buffer.concat(kept).toString("utf8"),
    });
  });
  using _abort = onAbort(signal, () => {
    if (child.exitCode === null) killGroup(child.pid);
    reject(signal.reason);
  });
  return await promise;
}
