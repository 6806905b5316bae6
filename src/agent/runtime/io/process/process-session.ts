// Exec sessions for the process runtime.

import { type ChildProcess, spawn } from "node:child_process";
import { resolve } from "node:path";
import type { Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { codeOf, messageOf, onAbort } from "../../../../lib/index.ts";
import { killGroup } from "../../../../lib/io/kill-group.ts";
import type {
  ContainerSession,
  ExecRequest,
  SessionOutcome,
  SessionOutput,
} from "../../container-session.ts";
import { RuntimeError } from "../../errors.ts";
import { OutputQueue } from "../../output-queue.ts";
import { writeInput } from "../write-input.ts";
import { assertSupportedByProcess } from "./process-command.ts";

const killAfterMs = 2_000;
/** The shell's exit codes for a missing and a non-executable command. */
const notFoundExitCode = 127;
const notExecutableExitCode = 126;

/**
 * Starts a command with a container's working directory and environment, and returns its session.
 */
export async function openProcessExec(
  request: ExecRequest,
  container: {
    readonly workingDirectory: string;
    readonly environment: Readonly<Record<string, string>>;
  },
  {
    signal,
    endSignal,
  }: {
    readonly signal: AbortSignal;
    /** Aborts when the container exits, which kills the command. */
    readonly endSignal: AbortSignal;
  },
): Promise<ContainerSession> {
  signal.throwIfAborted();
  if (request.tty) {
    throw new RuntimeError(
      "invalid_request",
      "The process runtime does not support TTYs. Omit -t, or run a container engine.",
    );
  }
  const { user } = request;
  assertSupportedByProcess({ mounts: [], ...(user === undefined ? {} : { user }) });
  const [command = "", ...rest] = request.argv;
  const child = spawn(command, rest, {
    cwd: resolve(container.workingDirectory, request.workingDirectory ?? ""),
    env: { ...container.environment, ...request.environment },
    detached: true, // A new process group, so that its children are killed with it.
    stdio: [request.stdin ? "pipe" : "ignore", "pipe", "pipe"],
  });
  const { pid } = child;
  const kill = () => killGroup(pid);
  child.once("exit", onAbort(endSignal, kill)[Symbol.dispose]);
  return new ProcessSession(child, signal);
}

class ProcessSession implements ContainerSession {
  readonly #child: ChildProcess;
  readonly #queue = new OutputQueue();
  readonly #ended: Promise<SessionOutcome>;

  constructor(child: ChildProcess, signal: AbortSignal) {
    this.#child = child;
    child.stdin?.on("error", () => undefined); // It may exit without reading its input.
    const abort = () => this.#queue.fail(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    const { promise, resolve } = Promise.withResolvers<SessionOutcome>();
    this.#ended = promise.finally(() => signal.removeEventListener("abort", abort));
    const pumps = Promise.all([
      this.#pump(child.stdout, "stdout"),
      this.#pump(child.stderr, "stderr"),
    ]);
    child.once("error", (error) => {
      const exitCode = codeOf(error) === "EACCES" ? notExecutableExitCode : notFoundExitCode;
      void this.#queue.push({ stream: "stderr", bytes: Buffer.from(`${messageOf(error)}\n`) });
      this.#queue.end();
      resolve({ kind: "exited", exitCode });
    });
    child.once("close", (code, exitSignal) => {
      const exitCode = code ?? 128 + (exitSignal === "SIGKILL" ? 9 : 15);
      void pumps.then(() => {
        this.#queue.end();
        resolve({ kind: "exited", exitCode });
      });
    });
  }

  output(): AsyncIterable<SessionOutput> {
    return this.#queue.read();
  }

  async write(bytes: Uint8Array): Promise<void> {
    const { stdin } = this.#child;
    if (stdin !== null) await writeInput(stdin, bytes);
  }

  endInput(): void {
    this.#child.stdin?.end();
  }

  async resize(): Promise<void> {
    // There is no terminal.
  }

  async outcome(): Promise<SessionOutcome> {
    return await this.#ended;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#queue.fail(new Error("The session was closed."));
    const { pid } = this.#child;
    if (pid === undefined || this.#child.exitCode !== null || this.#child.signalCode !== null)
      return;
    killGroup(pid, "SIGTERM");
    await Promise.race([this.#ended, sleep(killAfterMs)]);
    killGroup(pid);
  }

  async #pump(from: Readable | null, stream: SessionOutput["stream"]): Promise<void> {
    if (from === null) return;
    try {
      for await (const bytes of from) await this.#queue.push({ stream, bytes: bytes as Buffer });
    } catch {
      // It failed to spawn. The child's error event reports why.
    }
  }
}
