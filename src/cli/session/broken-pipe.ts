// Handles a closed stdout or stderr, as in `skein logs | head`.

import type { Command } from "commander";
import { codeOf } from "../../lib/index.ts";
import { exitCode } from "./exit-code.ts";

/** Commands whose only result is an endless output. They exit with 0. */
const endless = new Set(["logs", "events", "top", "daemon"]);
/** Commands that relay a process's output. They exit without learning its exit code. */
const attached = new Set(["exec", "run", "once"]);

/**
 * Installs the handlers. Other commands continue after EPIPE, so that a change completes and the
 * exit code reflects its outcome. Any other write error, such as a full disk, exits.
 *
 * @returns a predicate for the EPIPE errors that were ignored
 */
export function handleBrokenPipes(program: Command): (error: unknown) => boolean {
  let status: number | undefined;
  const ignored = new WeakSet<Error>();
  program.hook("preAction", (_program, command) => {
    status = command.parent === program ? brokenPipeExitCode(command) : undefined;
  });
  for (const stream of [process.stdout, process.stderr]) {
    stream.on("error", (error: Error) => {
      if (codeOf(error) !== "EPIPE") process.exit(exitCode.failed);
      if (status !== undefined) process.exit(status);
      ignored.add(error);
    });
  }
  return (error) => error instanceof Error && ignored.has(error);
}

function brokenPipeExitCode(command: Command): number | undefined {
  if (endless.has(command.name())) return exitCode.done;
  const isAttached = attached.has(command.name()) && command.getOptionValue("detach") !== true;
  return isAttached ? exitCode.brokenPipe : undefined;
}
