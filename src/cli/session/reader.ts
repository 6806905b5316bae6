import type { Command } from "commander";
import { codeOf } from "../../lib/index.ts";
import { exitCode } from "./exit-code.ts";

/** These would print for ever, and have no result but what they print. */
const endless = new Set(["logs", "events", "top", "daemon"]);
/** These pass on what a process prints, and are not there for its exit code. */
const attached = new Set(["exec", "run", "once"]);

/**
 * Decides what follows when a reader has seen enough, as `head` has. A command goes on without it,
 * so that a change is made whole and the status is that of its outcome. A full disk ends any.
 * @returns whether an error is nothing but the loss of a reader
 */
export function watchReaders(program: Command): (error: unknown) => boolean {
  let status: number | undefined;
  const losses = new WeakSet<Error>();
  program.hook("preAction", (_program, command) => {
    status = command.parent === program ? statusWithoutReader(command) : undefined;
  });
  for (const stream of [process.stdout, process.stderr]) {
    stream.on("error", (error: Error) => {
      if (codeOf(error) !== "EPIPE") process.exit(exitCode.failed);
      if (status !== undefined) process.exit(status);
      losses.add(error);
    });
  }
  return (error) => error instanceof Error && losses.has(error);
}

function statusWithoutReader(command: Command): number | undefined {
  if (endless.has(command.name())) return exitCode.done;
  const isAttached = attached.has(command.name()) && command.getOptionValue("detach") !== true;
  return isAttached ? exitCode.readerGone : undefined;
}
