// Connects the local terminal to a process in a container: stdio, resizes, signals and exit code.

import { spawnSync } from "node:child_process";
import { fstatSync } from "node:fs";
import type { Readable, Writable } from "node:stream";
import { ReadStream, WriteStream } from "node:tty";
import type { ApiClient } from "../../api/client/client.ts";
import {
  type ExecEndFrame,
  ExecLink,
  type ExecSessionRequest,
  type ExecTerminalSize,
  splitExecChunks,
} from "../../api/contract/exec/index.ts";
import { codeOf, messageOf } from "../../lib/index.ts";
import { systemClock } from "../../lib/io/system.ts";
import { CliError } from "../session/cli-error.ts";
import type { Session } from "../session/session.ts";

/** As in `docker`: the command never ran, or its exit code is unknown. */
export const clientFailureExitCode = 125;

/** The client exits on this many signals, in case the process ignores them. */
const maxSignals = 3;

/** The client's standard streams. */
export type Terminal = {
  readonly stdin: Readable;
  readonly stdout: Writable;
  readonly stderr: Writable;
};

/** @throws CliError `usage` if stdin is not a TTY */
export function requireTerminal({ stdin }: Terminal): void {
  if (stdin instanceof ReadStream && stdin.isTTY) return;
  throw new CliError("usage", "Standard input is not a terminal: leave -t out.");
}

/** Warns that piped input is ignored, since the command might succeed on empty input. */
export function noteUnreadInput({ note }: Session): void {
  if (!isPipedIn()) return;
  note("Piped input does not reach the command. To pass it on, add -i.\n");
}

/**
 * Whether stdin is a pipe or a non-empty file, as opposed to `/dev/null` or an inherited socket.
 */
function isPipedIn(): boolean {
  try {
    const input = fstatSync(0);
    return input.isFIFO() || (input.isFile() && input.size > 0);
  } catch {
    return false;
  }
}

/** Runs an exec session until the process or the client ends. */
export async function runExecSession(
  client: ApiClient,
  request: ExecSessionRequest,
  {
    terminal,
    tty,
    signals = [],
    signal,
    onStart = () => undefined,
  }: {
    readonly terminal: Terminal;
    readonly tty: boolean;
    /** Signals to forward to the process instead of handling them. */
    readonly signals?: readonly NodeJS.Signals[];
    readonly signal: AbortSignal;
    /** Called once the process runs. From then on it outlives this client. */
    readonly onStart?: () => void;
  },
): Promise<ExecEndFrame> {
  const { stdin, stdout } = terminal;
  const link = new ExecLink(await client.openExecStream({ signal }), systemClock);
  const finished = new AbortController();
  const combinedSignal = AbortSignal.any([signal, finished.signal]);
  const abort = () => link.abort(new CliError("interrupted", "Interrupted."));
  const failInput = (error: Error) =>
    link.abort(
      new CliError(
        "failed",
        `Cannot read the input (${error.message}). Check what is redirected to this command.`,
      ),
    );
  signal.addEventListener("abort", abort, { once: true });
  const onResize = () => {
    const size = sizeOf(stdout);
    if (size !== undefined)
      link.send({ kind: "resize", size }, { signal: combinedSignal }).catch(() => undefined);
  };
  const size = tty ? sizeOf(stdout) : undefined;
  const restore = tty && request.stdin ? makeRaw(stdin) : () => undefined;
  let hasStarted = false;
  let forwardedCount = 0;
  const forwardSignal = (name: NodeJS.Signals) => {
    forwardedCount += 1;
    // The process has not started, or keeps ignoring signals.
    if (!hasStarted || forwardedCount >= maxSignals) abort();
    link.send({ kind: "signal", name }, { signal: combinedSignal }).catch(() => undefined);
  };
  for (const name of signals) process.on(name, forwardSignal);
  try {
    await link.send(
      { kind: "request", request: { ...request, ...(size === undefined ? {} : { size }) } },
      { signal: combinedSignal },
    );
    if (tty) stdout.on("resize", onResize);
    if (request.stdin) {
      stdin.once("error", failInput);
      // Read errors are handled above. Send errors are reported in the output.
      void sendInput(stdin, link, combinedSignal).catch(() => undefined);
    }
    return await showOutput(link, terminal, () => {
      hasStarted = true;
      onStart();
    });
  } finally {
    restore();
    finished.abort();
    for (const name of signals) process.off(name, forwardSignal);
    stdout.off("resize", onResize);
    // A pending read of stdin would keep the process alive.
    if (request.stdin) stdin.destroy();
    await link.close();
    signal.removeEventListener("abort", abort);
  }
}

async function showOutput(
  link: ExecLink,
  { stdout, stderr }: Terminal,
  onReady: () => void,
): Promise<ExecEndFrame> {
  for (let frame = await link.next(); frame !== undefined; frame = await link.next()) {
    switch (frame.kind) {
      case "output":
        await write(frame.stream === "stdout" ? stdout : stderr, frame.bytes);
        break;
      case "exited":
      case "detached":
      case "error":
        return frame;
      case "ready":
        onReady();
        break;
      default:
        throw new CliError(
          "failed",
          `The daemon sent an unexpected frame of kind ${frame.kind}. Check that the CLI and the daemon have the same version.`,
        );
    }
  }
  const message =
    "The daemon closed the exec session. The result of the command is unknown. Check its effect before you run it again.";
  return { kind: "error", code: "unreachable", message };
}

async function sendInput(stdin: Readable, link: ExecLink, signal: AbortSignal): Promise<void> {
  for await (const chunk of stdin) {
    for (const bytes of splitExecChunks(chunk as Buffer)) {
      await link.send({ kind: "input", bytes }, { signal });
    }
  }
  await link.send({ kind: "input_end" }, { signal });
}

async function write(stream: Writable, bytes: Uint8Array): Promise<void> {
  if (stream.write(bytes)) return;
  const { promise, resolve } = Promise.withResolvers<void>();
  const resume = () => resolve();
  stream.once("drain", resume);
  stream.once("close", resume);
  await promise.finally(() => {
    stream.off("drain", resume);
    stream.off("close", resume);
  });
}

function sizeOf(stdout: Writable): ExecTerminalSize | undefined {
  if (!(stdout instanceof WriteStream) || stdout.columns < 1 || stdout.rows < 1) return undefined;
  return { columns: stdout.columns, rows: stdout.rows };
}

/** Enables raw mode, so that even Ctrl-C reaches the process. Returns a function that undoes it. */
export function makeRaw(stdin: Readable): () => void {
  if (!(stdin instanceof ReadStream)) return () => undefined;
  stdin.setRawMode(true);
  // Node keeps translating LF to CRLF, which garbles full-screen programs.
  spawnSync("stty", ["-opost"], { stdio: [stdin, "ignore", "ignore"] });
  return () => stdin.setRawMode(false);
}

/** Sets the exit code to that of the remote process, or to 125 if there is none. */
export async function passExitCode(
  session: Session,
  work: () => Promise<ExecEndFrame>,
): Promise<void> {
  const end = await work().catch(async (error: unknown): Promise<ExecEndFrame> => {
    if (session.signal.aborted || codeOf(error) === "usage") throw error;
    const message = messageOf((await session.explain?.(error)) ?? error);
    return { kind: "error", code: "internal", message };
  });
  switch (end.kind) {
    case "exited":
      session.setExitCode(end.exitCode & 0xff);
      break;
    case "error":
      session.note(`skein: ${end.message}\n`);
      session.setExitCode(end.exitCode ?? clientFailureExitCode);
      break;
    case "detached":
      break;
  }
}
