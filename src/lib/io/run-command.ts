// Runs a hook or a tool that must end when it is cancelled, with everything that it has started.

import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { PassThrough } from "node:stream";
import { type Abortable, deadline, onAbort, raceAbort } from "../async.ts";
import { CodedError, codeOf } from "../errors.ts";
import { readTextBounded } from "./bounded-stream.ts";
import { killGroup } from "./kill-group.ts";
import { toolEnvironment } from "./run-tool.ts";
import { systemClock } from "./system.ts";

type Options = Abortable & {
  readonly input?: string;
  /** The program's whole environment. The default is `toolEnvironment()`. */
  readonly env?: NodeJS.ProcessEnv;
  /** The line of stderr that explains a failure: a tool's first (the default), a script's last. */
  readonly errorLine?: "first" | "last";
};

const maxErrorLength = 300;
/** A process that the program leaves in the background may hold its output open. */
const outputGraceMs = 1_000;

/**
 * Returns a program's output. Unlike `runProgram`, cancelling kills it and does not wait for its
 * exit, which a hung file server can delay forever.
 * @throws unless it exits with 0. The message is a sentence fragment.
 */
export async function runCommand(
  [program = "", ...args]: readonly string[],
  { input, env = toolEnvironment(), errorLine = "first", signal }: Options,
): Promise<string> {
  signal.throwIfAborted();
  // A process group of its own, so that cancelling also ends what a script has started.
  const child = spawn(program, args, { env, detached: true });
  await once(child, "spawn").catch((error: unknown) => {
    if (codeOf(error) !== "ENOENT") throw new Error(`cannot execute ${program}: ${codeOf(error)}`);
    throw new CodedError("not_installed", `${program} is not installed`);
  });
  const exited = once(child, "exit");
  const closed = once(child, "close");
  using _cancellation = onAbort(signal, () => killIfRunning(child));
  let stderr = "";
  child.stderr.setEncoding("utf8").on("data", (chunk: string) => {
    const text = stderr + chunk;
    stderr = errorLine === "first" ? text.slice(0, maxErrorLength) : text.slice(-maxErrorLength);
  });
  // The program is not required to read its input.
  child.stdin.on("error", () => undefined).end(input);
  const stdout = child.stdout.pipe(new PassThrough(), { end: false });
  const output = readTextBounded(stdout);
  output.catch(() => killIfRunning(child));
  try {
    await raceAbort(exited, signal);
    using grace = deadline(systemClock, { timeoutMs: outputGraceMs, signal });
    if (!signal.aborted) await Promise.race([closed, once(grace.signal, "abort")]);
  } finally {
    // Closing the pipes would kill a background process at its next write.
    child.stdout.unpipe().resume();
    stdout.end();
  }
  signal.throwIfAborted();
  const text = await output;
  if (child.exitCode === 0) return text;
  const lines = stderr.trim().split("\n");
  const detail = lines.at(errorLine === "first" ? 0 : -1)?.replace(/\.$/, "");
  const outcome = child.signalCode ?? `status ${child.exitCode}`;
  // Debug bundles find a program's output by these words.
  throw new Error(`${program} ended with ${outcome}${detail ? `: ${detail}` : ""}`);
}

/** Spares what a program that has already exited has left in the background. */
function killIfRunning({ pid, exitCode, signalCode }: ChildProcess): void {
  if (exitCode === null && signalCode === null) killGroup(pid);
}
