// Selects and opens the container runtime: Docker or Podman, or plain processes.

import { type Clock, codeOf, type Logger, messageOf, type NodeId } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import type { ContainerRuntime } from "../container-runtime.ts";
import { hasEngineProgram } from "./docker/engine-socket.ts";

const responseTimeoutMs = 2_000;

export type RuntimeChoice = "docker" | "process" | "auto";

export type ChooseRuntimeOptions = {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  readonly dataDir: string;
  /** The listen address for programs of the process runtime. Default: 127.0.0.1. */
  readonly address?: string;
  /** The address on which host-mode ports are bound. Default: all addresses. */
  readonly hostAddress?: string;
  /** The engine's socket. Default: `DOCKER_HOST`, then that of the installed engine. */
  readonly socketPath?: string;
  /** The search path for engines. Default: `PATH` and the standard system directories. */
  readonly programPath?: string;
  /** The engine's network that tasks attach to. */
  readonly network?: string;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

/** An open runtime and a human-readable reason for choosing it. */
export type ChosenRuntime = {
  readonly runtime: ContainerRuntime;
  readonly kind: "docker" | "process";
  readonly reason: string;
};

/**
 * Opens the requested runtime. `auto` picks an installed engine even if it is busy, stopped or
 * denies access: `image: nginx` must never start the host's nginx instead of a container.
 */
export async function chooseRuntime(
  choice: RuntimeChoice,
  options: ChooseRuntimeOptions,
): Promise<ChosenRuntime> {
  if (choice === "process") {
    return await openProcess(options, "The process runtime was requested.");
  }
  // Loaded lazily, because the engine's client library takes about 35 MB.
  const { openDockerRuntime } = await import("./docker/docker-runtime.ts");
  if (choice === "docker") {
    const runtime = await openDockerRuntime(options);
    return { runtime, kind: "docker", reason: "The Docker runtime was requested." };
  }
  const runtime = await openDockerRuntime(options);
  const timeout = timeoutSignal(responseTimeoutMs);
  try {
    const info = await runtime.info({ signal: AbortSignal.any([options.signal, timeout]) });
    const api = info.apiVersion === undefined ? "" : `, API ${info.apiVersion}`;
    return { runtime, kind: "docker", reason: `Found a container engine (${info.version}${api}).` };
  } catch (error) {
    if (timeout.aborted && !options.signal.aborted) {
      return { runtime, kind: "docker", reason: "Found a container engine, but it is busy." };
    }
    if (!options.signal.aborted && isInstalled(error, options)) {
      const reason = `A container engine is installed but unavailable. ${messageOf(error)} To run plain processes instead, use --runtime process`;
      options.logger.warn({ reason }, "container engine unavailable");
      return { runtime, kind: "docker", reason };
    }
    await runtime[Symbol.asyncDispose]();
    options.signal.throwIfAborted();
    return await openProcess(options, `No container engine is installed. ${messageOf(error)}`);
  }
}

/** Whether an engine is installed, given the error from trying to reach it. */
function isInstalled(
  error: unknown,
  { programPath }: Pick<ChooseRuntimeOptions, "programPath">,
): boolean {
  const cause = error instanceof Error ? error.cause : undefined;
  if (codeOf(cause) !== "ENOENT" || process.env["DOCKER_HOST"]) return true;
  // A stopped engine has no socket.
  return hasEngineProgram(programPath);
}

async function openProcess(options: ChooseRuntimeOptions, reason: string): Promise<ChosenRuntime> {
  const { openProcessRuntime } = await import("./process/process-runtime.ts");
  return { runtime: await openProcessRuntime(options), kind: "process", reason };
}
