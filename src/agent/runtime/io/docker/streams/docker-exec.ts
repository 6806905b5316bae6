import { readFile } from "node:fs/promises";
import type { Exec } from "dockerode";
import type { Abortable } from "../../../../../lib/index.ts";
import { systemClock } from "../../../../../lib/io/system.ts";
import type { ExecResult } from "../../../container-runtime.ts";
import { RuntimeError } from "../../../errors.ts";
import { killDescendants } from "../../kill-descendants.ts";
import type { OwnedDockerContainers } from "../containers/docker-lifecycle.ts";
import { type DockerEngine, redactArguments } from "../docker-engine.ts";
import { readFrames } from "./docker-logs.ts";

const maxExecOutputBytes = 4 * 1024;

/**
 * Runs a health check command in a container, discarding output beyond the limit. After an abort,
 * it inspects the exec to tell a slow command from a slow engine.
 */
export async function execInDocker(
  engine: DockerEngine,
  {
    containers,
    containerId,
  }: { readonly containers: OwnedDockerContainers; readonly containerId: string },
  argv: readonly string[],
  { signal }: Abortable,
): Promise<ExecResult> {
  const errorPrefix = `The command ${argv[0]?.split(/\s/)[0] ?? ""} cannot be run in the container`;
  const create = async () => {
    const launcher = await containers.assertOwned(containerId, { signal });
    const request = { Cmd: [...launcher, ...argv], AttachStdout: true, AttachStderr: true };
    return await engine.call(
      errorPrefix,
      (abortSignal) => engine.docker.getContainer(containerId).exec({ ...request, abortSignal }),
      { signal },
    );
  };
  const exec = await create().catch((error: unknown) => {
    throw signal.aborted ? engineTimeoutError(errorPrefix, error) : error;
  });
  const inspect = (abortSignal: AbortSignal) => exec.inspect({ abortSignal });
  try {
    const stream = await engine.stream(
      errorPrefix,
      (abortSignal) => exec.start({ Detach: false, Tty: false, abortSignal }),
      { signal },
    );
    const kept: Buffer[] = [];
    let remainingBytes = maxExecOutputBytes;
    for await (const { payload } of readFrames(stream)) {
      if (remainingBytes === 0) continue;
      const part = Buffer.from(payload.subarray(0, remainingBytes));
      kept.push(part);
      remainingBytes -= part.length;
    }
    signal.throwIfAborted();
    const { ExitCode } = await engine.call(errorPrefix, inspect, { signal });
    const output = redactArguments(Buffer.concat(kept).toString("utf8"));
    return { exitCode: ExitCode ?? -1, output };
  } catch (error) {
    if (!signal.aborted) throw error;
    const { Running } = await engine.call(errorPrefix, inspect, { signal: engine.closedSignal });
    if (!Running) throw engineTimeoutError(errorPrefix, error);
    await signalExec(engine, containerId, exec, "SIGKILL", (pid) =>
      killDescendants(systemClock, pid, { signal: engine.closedSignal }),
    );
    throw signal.reason; // Hide the stream error that the abort caused.
  }
}

/** The error for a command that has not started, or whose exit the engine has not reported. */
function engineTimeoutError(errorPrefix: string, cause: unknown): RuntimeError {
  const message = `${errorPrefix}: the container engine did not respond in time. Check the engine's load and log.`;
  return new RuntimeError("engine_unreachable", message, { cause });
}

/**
 * Signals an exec process and its group. Returns false if it has exited or cannot be signalled. The
 * engine has no API for this, so the signal is sent directly, and only if the process's cgroup
 * belongs to the container: in another PID namespace the number is a different process.
 */
export async function signalExec(
  engine: DockerEngine,
  containerId: string,
  exec: Exec,
  name: NodeJS.Signals,
  prepare?: (pid: number) => Promise<void>,
): Promise<boolean> {
  try {
    const signal = engine.closedSignal;
    const { Running, Pid } = await engine.call(
      "Cannot inspect the exec session",
      (abortSignal) => exec.inspect({ abortSignal }),
      { signal },
    );
    if (!Running || !Pid) return false;
    const cgroups = await readFile(`/proc/${Pid}/cgroup`, "utf8");
    if (!cgroups.includes(containerId)) return false;
    await prepare?.(Pid);
    process.kill((await isGroupLeader(Pid)) ? -Pid : Pid, name);
    return true;
  } catch {
    // It has exited, or permission was denied.
    return false;
  }
}

async function isGroupLeader(processId: number): Promise<boolean> {
  const status = await readFile(`/proc/${processId}/stat`, "utf8");
  // The name is in parentheses and can contain anything. State, parent and group follow it.
  const group = status.slice(status.lastIndexOf(")") + 2).split(" ")[2];
  return group === String(processId);
}
