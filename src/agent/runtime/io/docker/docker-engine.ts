// Wraps the Docker API client with version negotiation, timeouts, cancellation and error translation.

import type { Agent } from "node:http";
import { Duplex, Readable } from "node:stream";
import { inspect } from "node:util";
import type Docker from "dockerode";
import { codeOf, messageOf, raceAbort } from "../../../../lib/index.ts";
import { http } from "../../../../lib/io/http.ts";
import { longestTimerMs, timeoutSignal } from "../../../../lib/io/system.ts";
import { formatSeconds } from "../../../../lib/units.ts";
import { RuntimeError } from "../../errors.ts";
import { type EngineIdentity, parseEngineIdentity } from "./engine-identity.ts";
import { podmanSocketPath, startPodmanHint } from "./engine-socket.ts";

/** The default request timeout. Removals can be slow on a busy disk. */
const callTimeoutMs = 30_000;
const libpodApiVersion = "5.0.0";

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

/**
 * A connection to one engine. Every request has a timeout, is cancelled by its signal or by
 * disposal, and fails with a {@link RuntimeError}.
 */
export class DockerEngine implements Disposable {
  readonly socketPath: string;
  readonly #agent: Agent = new TerseAgent({ keepAlive: true });
  readonly #closed = new AbortController();
  readonly #Client: typeof Docker;
  #docker: Docker;
  #identity: EngineIdentity | undefined;

  private constructor(Client: typeof Docker, socketPath: string) {
    this.#Client = Client;
    this.socketPath = socketPath;
    this.#docker = this.#createClient(undefined);
  }

  static async open(socketPath: string): Promise<DockerEngine> {
    // Loaded lazily, which saves about 35 MB on a node without an engine.
    const { default: Client } = await import("dockerode");
    return new DockerEngine(Client, socketPath);
  }

  /** The client for the negotiated API version. Use it within {@link call} or {@link stream}. */
  get docker(): Docker {
    return this.#docker;
  }

  /** Undefined until the engine has responded. */
  get apiVersion(): string | undefined {
    return this.#identity?.apiVersion;
  }

  async identify(options: EngineCallOptions): Promise<EngineIdentity> {
    return (
      this.#identity ??
      (await this.call(
        "Cannot get the engine's version",
        (signal) => this.#negotiate(signal),
        options,
      ))
    );
  }

  async isPodman(options: EngineCallOptions): Promise<boolean> {
    return (await this.identify(options)).name === "podman";
  }

  /** Makes the next request negotiate again, since another version of the engine may return. */
  markDisconnected(): void {
    this.#identity = undefined;
  }

  /** Sends a request that the client's methods cannot express. Use it like {@link docker}. */
  dial(path: string, options: DialOptions): Promise<unknown> {
    return dial(this.#docker, path, options);
  }

  /** Like {@link dial}, for Podman's native API. */
  dialLibpod(path: string, options: DialOptions): Promise<unknown> {
    return dial(this.#createClient(libpodApiVersion), `/libpod${path}`, options);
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
      await this.#negotiate(combined);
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
      await this.#negotiate(combined);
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

  info(options: EngineCallOptions) {
    return this.call("Cannot get the engine's info", () => this.#docker.info(), options);
  }

  listContainers(
    errorPrefix: string,
    query: Docker.ContainerListOptions,
    options: EngineCallOptions,
  ) {
    const list = (abortSignal: AbortSignal) =>
      this.#docker.listContainers({ ...query, abortSignal });
    return this.call(errorPrefix, list, options);
  }

  inspectContainer(id: string, options: EngineCallOptions) {
    const inspect = (abortSignal: AbortSignal) =>
      this.#docker.getContainer(id).inspect({ abortSignal });
    return this.call(`Cannot inspect container ${id}`, inspect, options);
  }

  /** Succeeds if the container does not exist. Only closing the engine cancels it. */
  async forceRemoveContainer(id: string): Promise<void> {
    const remove = () => this.#docker.getContainer(id).remove({ force: true });
    const options = { signal: this.closedSignal };
    await this.call(`Cannot remove container ${id}`, remove, options).catch(ignoreStatus(404));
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

  #createClient(apiVersion: string | undefined): Docker {
    const options = { socketPath: this.socketPath, agent: this.#agent };
    return new this.#Client({ ...options, version: apiVersion && `v${apiVersion}` });
  }

  async #negotiate(abortSignal: AbortSignal): Promise<EngineIdentity> {
    if (this.#identity !== undefined) return this.#identity;
    const request = dial(this.#createClient(undefined), "/version", { abortSignal });
    // A proxy in front of the socket may hide this endpoint.
    const response = await raceAbort(request, abortSignal).catch(ignoreStatus(403, 404));
    this.#identity = parseEngineIdentity(response);
    this.#docker = this.#createClient(this.#identity.apiVersion);
    return this.#identity;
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
      const hint = this.socketPath === podmanSocketPath ? startPodmanHint : "Is it running?";
      const cause =
        code === "EACCES" || code === "EPERM"
          ? `refuses access to this user (${code}): run the daemon as root, or as a member of the group that owns the socket.`
          : `is not reachable (${code ?? messageOf(error)}). ${hint}`;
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

/** `options` is the query, for a path that ends with `?`. The default method is GET. */
type DialOptions = Partial<Parameters<Docker["modem"]["dial"]>[0]>;

function dial({ modem }: Docker, path: string, options: DialOptions): Promise<unknown> {
  const request = { method: "GET", statusCodes: { 200: true }, ...options, path };
  return new Promise((resolve, reject) => {
    modem.dial(request, (error, result) => (error ? reject(error) : resolve(result)));
  });
}

/** Podman sends these errors with status 500. */
const podmanCauses: readonly (readonly [RegExp, status: number])[] = [
  [/container state improper|that name is already in use|image is in use by a container/, 409],
  [/no such container\s*$|container has already been removed/, 404],
  [/OCI runtime attempted to invoke a command that was not found|OCI permission denied/, 400],
];

/** Returns the HTTP status that Docker uses for this error, or undefined without a response. */
export function engineStatusOf(error: unknown): number | undefined {
  const thrown = error instanceof RuntimeError ? error.cause : error;
  if (typeof thrown !== "object" || thrown === null || !("statusCode" in thrown)) return undefined;
  if (thrown.statusCode === 500)
    return podmanCauses.find(([cause]) => cause.test(messageOf(thrown)))?.[1] ?? 500;
  return typeof thrown.statusCode === "number" ? thrown.statusCode : undefined;
}

/** Returns an error handler that turns these statuses into undefined. */
export function ignoreStatus(...statuses: readonly number[]): (error: unknown) => undefined {
  return (error) => {
    if (!statuses.includes(engineStatusOf(error) ?? 0)) throw error;
  };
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
