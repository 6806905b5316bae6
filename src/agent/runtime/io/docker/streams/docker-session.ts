// Interactive exec sessions in Docker containers.

import type { Duplex } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import type { Exec } from "dockerode";
import { type Abortable, backoffMs } from "../../../../../lib/index.ts";
import { systemClock as clock } from "../../../../../lib/io/system.ts";
import type {
  ContainerSession,
  ExecRequest,
  SessionOutcome,
  SessionOutput,
  TerminalSize,
} from "../../../container-session.ts";
import { RuntimeError } from "../../../errors.ts";
import { writeInput } from "../../write-input.ts";
import type { DockerEngine } from "../docker-engine.ts";
import { signalExec } from "./docker-exec.ts";
import { readFrames } from "./docker-logs.ts";

/** Resizing fails until the engine has fully started the command. */
const resizeAttempts = 10;
const resizeRetryMs = 50;
/** The backoff for polling the exit status after the streams have closed. */
const exitPollInitialMs = 10;
const exitPollMaxMs = 1_000;
/** The grace period of a command whose client has disconnected. */
const killAfterMs = 2_000;
/**
 * An unlikely key sequence that disables detaching. With the default, ctrl-p ctrl-q, the engine
 * holds back ctrl-p, and a detached command would keep running unseen.
 */
const neverDetach = "ctrl-^,ctrl-@,ctrl-^,ctrl-@,ctrl-^";

/** Starts a command in a container and returns its session. */
export async function openDockerExec(
  engine: DockerEngine,
  containerId: string,
  request: ExecRequest,
  { signal }: Abortable,
): Promise<ContainerSession> {
  const { argv, environment, workingDirectory, user, tty, stdin } = request;
  const errorPrefix = `The command ${argv[0] ?? ""} cannot be run in the container`;
  const exec = await engine.call(
    errorPrefix,
    (abortSignal) =>
      engine.docker.getContainer(containerId).exec({
        Cmd: [...argv],
        Env: Object.entries(environment).map(([name, value]) => `${name}=${value}`),
        ...(workingDirectory === undefined ? {} : { WorkingDir: workingDirectory }),
        ...(user === undefined ? {} : { User: user }),
        ...(request.privileged && { Privileged: true }),
        Tty: tty,
        AttachStdin: stdin,
        AttachStdout: true,
        AttachStderr: true,
        DetachKeys: neverDetach,
        abortSignal,
      }),
    { signal },
  );
  const stream = await engine.duplex(
    errorPrefix,
    (abortSignal) => exec.start({ hijack: true, stdin, Tty: tty, Detach: false, abortSignal }),
    { signal },
  );
  const process = new ExecProcess(engine, containerId, exec, tty);
  return new DockerSession(stream, { tty, process, signal });
}

/** The engine operations on a session's process. */
export interface DockerProcess {
  resize(size: TerminalSize): Promise<void>;
  outcome(options: Abortable): Promise<SessionOutcome>;
  signal?(name: string): Promise<void>;
  /** Called when the client disconnects before the process has exited. */
  abandon(): Promise<void>;
}

class ExecProcess implements DockerProcess {
  readonly #engine: DockerEngine;
  readonly #containerId: string;
  readonly #exec: Exec;
  readonly #tty: boolean;

  constructor(engine: DockerEngine, containerId: string, exec: Exec, tty: boolean) {
    this.#engine = engine;
    this.#containerId = containerId;
    this.#exec = exec;
    this.#tty = tty;
  }

  async resize({ columns, rows }: TerminalSize): Promise<void> {
    await this.#engine.call(
      "Cannot resize the terminal",
      (abortSignal) => this.#exec.resize({ w: columns, h: rows, abortSignal }),
      { signal: this.#engine.closedSignal },
    );
  }

  async outcome({ signal }: Abortable): Promise<SessionOutcome> {
    for (let retry = 0; ; retry += 1) {
      const { Running, ExitCode } = await this.#engine.call(
        "Cannot inspect the exec session",
        (abortSignal) => this.#exec.inspect({ abortSignal }),
        { signal },
      );
      if (!Running) return { kind: "exited", exitCode: ExitCode ?? -1 };
      const delayMs = backoffMs(retry, { initialMs: exitPollInitialMs, maxMs: exitPollMaxMs });
      await clock.sleep(delayMs, { signal });
    }
  }

  async abandon(): Promise<void> {
    const send = (signal: NodeJS.Signals) =>
      signalExec(this.#engine, this.#containerId, this.#exec, signal);
    // The signals that a closing terminal or a service manager would send.
    if (!(await send(this.#tty ? "SIGHUP" : "SIGTERM"))) return;
    await sleep(killAfterMs, undefined, { signal: this.#engine.closedSignal }).catch(
      () => undefined,
    );
    await send("SIGKILL");
  }
}

/** A session over a hijacked engine connection. */
export class DockerSession implements ContainerSession {
  readonly #stream: Duplex;
  readonly #tty: boolean;
  readonly #process: DockerProcess;
  readonly #signal: AbortSignal;
  #hasEnded = false;
  /** A resize is a separate request, and later input must not overtake it. */
  #resized: Promise<void> | undefined;

  constructor(
    stream: Duplex,
    options: {
      readonly tty: boolean;
      readonly process: DockerProcess;
      readonly signal: AbortSignal;
    },
  ) {
    this.#stream = stream;
    this.#tty = options.tty;
    this.#process = options.process;
    this.#signal = options.signal;
  }

  async *output(): AsyncIterable<SessionOutput> {
    try {
      if (this.#tty) {
        for await (const chunk of this.#stream) yield { stream: "stdout", bytes: chunk as Buffer };
      } else {
        for await (const { stream, payload } of readFrames(this.#stream)) {
          yield { stream, bytes: payload };
        }
      }
    } catch (error) {
      this.#signal.throwIfAborted();
      const message =
        "The container engine closed the session unexpectedly. Check that it is running, then try again.";
      throw new RuntimeError("engine_unreachable", message, { cause: error });
    }
    this.#signal.throwIfAborted();
  }

  async write(bytes: Uint8Array): Promise<void> {
    if (this.#resized !== undefined) await this.#resized;
    await writeInput(this.#stream, bytes);
  }

  endInput(): void {
    this.#stream.end();
  }

  async resize(size: TerminalSize): Promise<void> {
    if (!this.#tty) return;
    this.#resized = this.#resize(size);
    await this.#resized;
  }

  async #resize(size: TerminalSize): Promise<void> {
    for (let attempt = 1; attempt <= resizeAttempts && !this.#signal.aborted; attempt += 1) {
      try {
        await this.#process.resize(size);
        return;
      } catch {
        // The process has not started yet or has already exited. Neither is an error.
        await sleep(resizeRetryMs);
      }
    }
  }

  async signal(name: string): Promise<void> {
    await this.#process.signal?.(name);
  }

  async outcome(): Promise<SessionOutcome> {
    const outcome = await this.#process.outcome({ signal: this.#signal });
    this.#hasEnded = true;
    return outcome;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stream.destroy();
    if (!this.#hasEnded) await this.#process.abandon();
  }
}
