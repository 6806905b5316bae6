// Attaches clients to the main process of a Docker container.

import type { Abortable } from "../../../../../lib/index.ts";
import { timeoutSignal } from "../../../../../lib/io/system.ts";
import { formatSeconds } from "../../../../../lib/units.ts";
import type { AttachRegistry, WaitingClient } from "../../../attach-registry.ts";
import type { ContainerRequest } from "../../../container-runtime.ts";
import type { ContainerSession, SessionOutcome, TerminalSize } from "../../../container-session.ts";
import { RuntimeError } from "../../../errors.ts";
import { AddressError } from "../address/task-addresses.ts";
import { type DockerEngine, engineStatusOf } from "../docker-engine.ts";
import { type DockerProcess, DockerSession } from "./docker-session.ts";

/** How long a `startsAttached` container waits for its client. */
const clientWaitMs = 30_000;
/** How long to wait for the exit status after the streams have closed. */
const exitWaitMs = 5_000;

/** Attaches to a container's main process, which need not be running yet. */
export async function attachToDocker(
  engine: DockerEngine,
  containerId: string,
  { tty, signal }: { readonly tty: boolean; readonly signal: AbortSignal },
): Promise<ContainerSession> {
  const errorPrefix = "Cannot attach to the container";
  const stream = await engine.duplex(
    errorPrefix,
    (abortSignal) =>
      engine.dial(`/containers/${containerId}/attach?`, {
        method: "POST",
        options: { stream: true, stdin: true, stdout: true, stderr: true },
        // Otherwise the client repeats the query as the body, which Podman passes on to stdin.
        file: Buffer.alloc(0),
        isStream: true,
        hijack: true,
        abortSignal,
      }),
    { signal },
  );
  return new DockerSession(stream, { tty, process: new MainProcess(engine, containerId), signal });
}

/** Waits for the container's client, attaches it, then starts the container. */
export async function startWithClient(
  engine: DockerEngine,
  {
    id,
    request,
    attachRegistry,
  }: {
    readonly id: string;
    readonly request: ContainerRequest;
    readonly attachRegistry: AttachRegistry;
  },
  start: () => Promise<void>,
  { signal }: Abortable,
): Promise<void> {
  const timeout = timeoutSignal(clientWaitMs, signal);
  const client = await attachRegistry.waitForClient(request.taskId, { signal: timeout });
  signal.throwIfAborted();
  if (client === undefined) {
    const message = `The container ${request.name} needs an attached client to start, and none attached within ${formatSeconds(clientWaitMs)}. Run it again, or add -d to run it without a client.`;
    throw new RuntimeError("invalid_request", message);
  }
  await attachAndStart(client, engine, { id, request }, start);
}

async function attachAndStart(
  client: WaitingClient,
  engine: DockerEngine,
  { id, request }: { readonly id: string; readonly request: ContainerRequest },
  start: () => Promise<void>,
): Promise<void> {
  const tty = request.template.engine?.tty ?? false;
  let session: ContainerSession | undefined;
  try {
    // Attach before starting, so that no output is missed.
    session = await attachToDocker(engine, id, { tty, signal: client.signal });
    await start();
  } catch (error) {
    // After an `AddressError`, the client waits for the container that replaces this one.
    if (!(error instanceof AddressError)) client.fail(error);
    await session?.[Symbol.asyncDispose]();
    throw error;
  }
  client.connect(session);
}

class MainProcess implements DockerProcess {
  readonly #engine: DockerEngine;
  readonly #containerId: string;

  constructor(engine: DockerEngine, containerId: string) {
    this.#engine = engine;
    this.#containerId = containerId;
  }

  async resize({ columns, rows }: TerminalSize): Promise<void> {
    await this.#engine.call(
      "Cannot resize the terminal",
      (abortSignal) =>
        this.#engine.docker
          .getContainer(this.#containerId)
          .resize({ w: columns, h: rows, abortSignal }),
      { signal: this.#engine.closedSignal },
    );
  }

  async signal(name: string): Promise<void> {
    await this.#engine
      .call(
        "Cannot signal the container",
        (abortSignal) =>
          this.#engine.docker.getContainer(this.#containerId).kill({ signal: name, abortSignal }),
        { signal: this.#engine.closedSignal },
      )
      .catch((error: unknown) => {
        // An HTTP error means that it has just exited.
        if (engineStatusOf(error) === undefined) throw error;
      });
  }

  async outcome({ signal }: Abortable): Promise<SessionOutcome> {
    const timeout = timeoutSignal(exitWaitMs);
    try {
      const { StatusCode } = await this.#engine.call(
        "Cannot wait for the container to exit",
        (abortSignal) => this.#engine.docker.getContainer(this.#containerId).wait({ abortSignal }),
        { signal: AbortSignal.any([signal, timeout]) },
      );
      return { kind: "exited", exitCode: StatusCode };
    } catch (error) {
      signal.throwIfAborted();
      // The detach keys, ctrl-p ctrl-q, close the streams without stopping the container.
      if (timeout.aborted) return { kind: "detached" };
      throw error;
    }
  }

  async abandon(): Promise<void> {
    // As with `docker run`, the engine closes stdin and the process decides whether to exit.
  }
}
