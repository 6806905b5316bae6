import { type Clock, codeOf, type Logger, messageOf, type NodeId } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import type { ContainerRuntime } from "../container-runtime.ts";
import { findOnPath } from "./process/process-command.ts";

const answerTimeoutMs = 2_000;

export type RuntimeChoice = "docker" | "process" | "auto";

export type ChooseRuntimeOptions = {
  readonly nodeId: NodeId;
  readonly clusterId: string;
  readonly dataDir: string;
  /** Where the process runtime's programs listen; default: 127.0.0.1. */
  readonly address?: string;
  /** The machine's address on which ports of mode `host` are bound; default: all. */
  readonly hostAddress?: string;
  /** Of the container engine; default: from `DOCKER_HOST`, else `/var/run/docker.sock`. */
  readonly socketPath?: string;
  /** Where the program of an engine is looked for; default: from `PATH`, and where systems have it. */
  readonly programPath?: string;
  /** The engine's network that tasks attach to. */
  readonly network?: string;
  readonly logger: Logger;
  readonly clock: Clock;
  readonly signal: AbortSignal;
};

/** A running runtime, and a sentence for people about why it is this one. */
export type ChosenRuntime = {
  readonly runtime: ContainerRuntime;
  readonly kind: "docker" | "process";
  readonly reason: string;
};

/**
 * Opens the runtime that is asked for. `auto` takes an engine wherever there is one, also while it
 * is busy, does not run, or refuses this user: `image: nginx` must never start the machine's own
 * nginx in place of a container.
 */
export async function chooseRuntime(
  choice: RuntimeChoice,
  options: ChooseRuntimeOptions,
): Promise<ChosenRuntime> {
  if (choice === "process") {
    return await openProcess(options, "The process runtime was asked for.");
  }
  // Loaded when needed: the client of the engine takes some 35 MB.
  const { openDockerRuntime } = await import("./docker/docker-runtime.ts");
  if (choice === "docker") {
    const runtime = await openDockerRuntime(options);
    return { runtime, kind: "docker", reason: "The container engine was asked for." };
  }
  const runtime = await openDockerRuntime(options);
  const timeout = timeoutSignal(answerTimeoutMs);
  try {
    const info = await runtime.info({ signal: AbortSignal.any([options.signal, timeout]) });
    return { runtime, kind: "docker", reason: `A container engine answers (${info.version}).` };
  } catch (error) {
    if (timeout.aborted && !options.signal.aborted) {
      return { runtime, kind: "docker", reason: "A container engine is there, and is busy." };
    }
    if (!options.signal.aborted && (await isInstalled(error, options))) {
      const reason = `A container engine is there, and cannot be used now. ${messageOf(error)} For plain processes in its place: --runtime process`;
      options.logger.warn({ reason }, "the container engine cannot be used");
      return { runtime, kind: "docker", reason };
    }
    await runtime[Symbol.asyncDispose]();
    options.signal.throwIfAborted();
    return await openProcess(options, `No container engine is installed. ${messageOf(error)}`);
  }
}

/** Whether there is an engine though it cannot be asked: whatever it says, or does not. */
async function isInstalled(
  error: unknown,
  { programPath }: Pick<ChooseRuntimeOptions, "programPath">,
): Promise<boolean> {
  const cause = error instanceof Error ? error.cause : undefined;
  if (codeOf(cause) !== "ENOENT" || process.env["DOCKER_HOST"]) return true;
  // It has no socket while it does not run.
  const path = programPath ?? `${process.env["PATH"] ?? ""}:/usr/bin:/usr/sbin:/usr/local/bin`;
  return (await findOnPath("dockerd", path)) !== undefined;
}

async function openProcess(options: ChooseRuntimeOptions, reason: string): Promise<ChosenRuntime> {
  const { openProcessRuntime } = await import("./process/process-runtime.ts");
  return { runtime: await openProcessRuntime(options), kind: "process", reason };
}
