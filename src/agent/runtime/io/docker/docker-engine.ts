// Wraps the Docker API client with timeouts, cancellation and error translation.

import type { Agent } from "node:http";
import { Duplex, Readable } from "node:stream";
import { inspect } from "node:util";
import type Docker from "dockerode";
import { codeOf, messageOf, raceAbort } from "../../../../lib/index.ts";
import { http } from "../../../../lib/io/http.ts";
import { longestTimerMs, timeoutSignal } from "../../../../lib/io/system.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import { RuntimeError } from "../../errors.ts";

/** The default request timeout. Removals can be slow on a busy disk. */
const callTimeoutMs = 30_000;
const defaultSocketPath = "/var/run/docker.sock";

export type EngineCallOptions = { readonly signal: AbortSignal; readonly timeoutMs?: number };

/**
 * An HTTP agent with a short `inspect` output. The Docker client formats every request for its
 * debug log, including the agent's connections and queue. With eight containers starting, that
 * costs 50 ms of CPU per request.
 */
class TerseAgent extends http.Agent {
  [inspect.custom](): string {
    return "[Agent]";
  }
}

/** Returns the local engine's socket path, honouring `DOCKER_HOST`. */
export function engineSocketPath(dockerHost: string | undefined): string {
  if (dockerHost === undefined || dockerHost === "") return defaultSocketPath;
  if (dockerHost.startsWith("unix://")) return dockerHost.slice("unix://".length);
  if (dockerHost.startsWith("/")) return dockerHost;
  // Endpoints are addresses on the local bridge, so a remote engine's containers would be
  // unreachable.
  throw new RuntimeError(
    "invalid_request",
    `DOCKER_HOST is ${dockerHost}, but Skein requires a local engine: set it to unix:///path/to/socket.`,
  );
}

/**
 * A connection to one engine. Every request has a timeout, is cancelled by its signal or by
 * disposal, and fails with a {@link RuntimeError}.
 */
export class DockerEngine implements Disposable {
  readonly docker: Docker;
  readonly socketPath: string;
  readonly #agent: Agent;
  readonly #closed = new AbortController();

  private constructor(docker: Docker, socketPath: string, agent: Agent) {
    this.docker = docker;
    this.socketPath = socketPath;
    this.#agent = agent;
  }

  static async open(socketPath: string): Promise<DockerEngine> {
    // Loaded lazily, which saves about 35 MB on a node without an engine.
    const { default: Dockerode } = await import("dockerode");
    const agent = new TerseAgent({ keepAlive: true });
    const options = { socketPath, agent };
    return new DockerEngine(new Dockerode(options), socketPath, agent);
  }

  get closedSignal(): AbortSignal {
    return this.#closed.signal;
  }

  /**
   * Sends a request. `errorPrefix` starts the error message, as in "Cannot create the container".
   */
  async call<T>(
    errorPrefix: string,
    work: (abortSignal: AbortSignal) => Promise<T>,
    { signal, timeoutMs = callTimeoutMs }: EngineCallOptions,
  ): Promise<T> {
    const timeout = timeoutSignal(timeoutMs);
    const combined = AbortSignal.any([signal, timeout, this.#closed.signal]);
    try {
      combined.throwIfAborted();
      // The race covers truncated responses, which the client never reports.
      return await raceAbort(work(combined), combined);
    } catch (error) {
      signal.throwIfAborted();
      if (timeout.aborted) throw this.#timeoutError(errorPrefix, timeoutMs, error);
      throw this.#translate(errorPrefix, error);
    }
  }

  /**
   * Opens a stream that lasts until it ends or `signal` aborts. The timeout covers only opening it.
   */
  async stream(
    errorPrefix: string,
    open: (abortSignal: AbortSignal) => Promise<unknown>,
    { signal, timeoutMs = callTimeoutMs }: EngineCallOptions,
  ): Promise<Readable> {
    const expiry = new AbortController();
    const timer = setTimeout(
      () => expiry.abort(new Error("timeout")),
      Math.min(timeoutMs, longestTimerMs),
    );
    const combined = AbortSignal.any([signal, expiry.signal, this.#closed.signal]);
    try {
      combined.throwIfAborted();
      const stream = await raceAbort(open(combined), combined);
      if (!(stream instanceof Readable))
        throw new TypeError(
          "The engine did not return a stream. Check the engine's log, then try again.",
        );
      // Readers get errors from the iterator. Without a listener, an abort between reads would
      // crash the process.
      stream.on("error", () => undefined);
      combined.addEventListener("abort", () => stream.destroy(), { once: true });
      return stream;
    } catch (error) {
      signal.throwIfAborted();
      if (expiry.signal.aborted) throw this.#timeoutError(errorPrefix, timeoutMs, error);
      throw this.#translate(errorPrefix, error);
    } finally {
      clearTimeout(timer);
    }
  }

  /** Like {@link stream}, for a hijacked, bidirectional connection. */
  async duplex(
    errorPrefix: string,
    open: (abortSignal: AbortSignal) => Promise<unknown>,
    options: EngineCallOptions,
  ): Promise<Duplex> {
    const stream = await this.stream(errorPrefix, open, options);
    if (stream instanceof Duplex) return stream;
    stream.destroy();
    throw new RuntimeError(
      "engine_failed",
      `${errorPrefix}: the engine's connection is not writable. If a proxy serves its socket, allow connection upgrades there.`,
    );
  }

  [Symbol.dispose](): void {
    this.#closed.abort(
      new RuntimeError(
        "engine_unreachable",
        "The runtime has been closed. Try again when the daemon has restarted.",
      ),
    );
    this.#agent.destroy();
  }

  #timeoutError(errorPrefix: string, timeoutMs: number, cause: unknown): RuntimeError {
    return new RuntimeError(
      "engine_unreachable",
      `${errorPrefix}: the container engine at ${this.socketPath} did not respond within ${formatSeconds(timeoutMs)}. Check the engine's load and log.`,
      { cause },
    );
  }

  #translate(errorPrefix: string, error: unknown): RuntimeError {
    if (error instanceof RuntimeError) return error;
    const status = engineStatusOf(error);
    if (status === undefined) {
      const code = codeOf(error);
      const cause =
        code === "EACCES" || code === "EPERM"
          ? `refuses access to this user (${code}): run the daemon as root, or as a member of the group that owns the socket.`
          : `is not reachable (${code ?? messageOf(error)}). Is it running?`;
      const message = `${errorPrefix}: the container engine at ${this.socketPath} ${cause}`;
      return new RuntimeError("engine_unreachable", message, { cause: error });
    }
    return new RuntimeError(
      statusToCode(status),
      `${errorPrefix}: ${extractEngineMessage(error)}`,
      {
        cause: error,
      },
    );
  }
}

/** Returns the HTTP status of the engine's response, or undefined if there was none. */
export function engineStatusOf(error: unknown): number | undefined {
  const thrown = error instanceof RuntimeError ? error.cause : error;
  if (typeof thrown !== "object" || thrown === null || !("statusCode" in thrown)) return undefined;
  return typeof thrown.statusCode === "number" ? thrown.statusCode : undefined;
}

/** Matches the errors of runc and crun for a missing executable. */
const missingProgram = /((?:exec: "|executable file `)[^\s"`]+)\s(?:\\.|[^"`\\])*/g;
/** runc repeats the command if the executable is given as a path. */
const missingPath = /(…": stat \S+)\s.*(?=: (?:no such file|not a directory|file name too long))/s;

/**
 * Removes command arguments from an engine error. Users often pass a whole command line as the
 * executable, and the engine echoes it with any passwords in it.
 */
export function redactArguments(text: string): string {
  return text.replace(missingProgram, "$1 …").replace(missingPath, "$1 …");
}

/** Returns the engine's error message without the client library's prefix. */
export function extractEngineMessage(error: unknown): string {
  const thrown = error instanceof RuntimeError ? (error.cause ?? error) : error;
  return redactArguments(messageOf(thrown))
    .replace(/^\(HTTP code \d+\) [^-]*- /, "")
    .trim();
}

function statusToCode(status: number): "not_found" | "invalid_request" | "engine_failed" {
  if (status === 404) return "not_found";
  return status === 400 || status === 409 ? "invalid_request" : "engine_failed";
}
