import { readFile } from "node:fs/promises";
import type { Exec } from "dockerode";
import type { Abortable } from "../../../../../lib/index.ts";
import { RuntimeError } from "../../../errors.ts";
import type { OwnDockerContainers } from "../containers/docker-lifecycle.ts";
import { type DockerEngine, withoutArguments } from "../docker-engine.ts";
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
  }: { readonly containers: OwnDockerContainers; readonly containerId: string },
  argv: readonly string[],
  { signal }: Abortable,
): Promise<{ readonly exitCode: number; readonly output: string }> {
  const what = `The command ${argv[0]?.split(/\s/)[0] ?? ""} cannot be run in the container`;
  const create = async () => {
    await containers.requireOwn(containerId, { signal });
    const request = { Cmd: [...argv], AttachStdout: true, AttachStderr: true };
    return await engine.call(
      what,
      (abortSignal) => engine.docker.getContainer(containerId).exec({ ...request, abortSignal }),
      { signal },
    );
  };
  const exec = await create().catch((error: unknown) => {
    throw signal.aborted ? tooSlow(what, error) : error;
  });
  const inspect = (abortSignal: AbortSignal) => exec.inspect({ abortSignal });
  try {
    const stream = await engine.stream(
      what,
      (abortSignal) => exec.start({ Detach: false, Tty: false, abortSignal }),
      { signal },
    );
    const kept: Buffer[] = [];
    let room = maxExecOutputBytes;
    for await (const { payload } of readFrames(stream)) {
      if (room === 0) continue;
      const part = Buffer.from(payload.subarray(0, room));
      kept.push(part);
      room -= part.length;
    }
    signal.throwIfAborted();
    const { ExitCode } = await engine.call(what, inspect, { signal });
    const output = withoutArguments(Buffer.concat(kept).toString("utf8"));
    return { exitCode: ExitCode ?? -1, output };
  } catch (error) {
    if (!signal.aborted) throw error;
    const { Running } = await engine.call(what, inspect, { signal: engine.closedSignal });
    if (!Running) throw tooSlow(what, error);
    await signalExec(engine, containerId, exec, "SIGKILL");
    throw signal.reason; // Hide the stream error that the abort caused.
  }
}

/** The error for a command that has not started, or whose exit the engine has not reported. */
function tooSlow(what: string, cause: unknown): RuntimeError {
  const message = `${what}: the container engine did not respond in time.`;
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
): Promise<boolean> {
  try {
    const signal = engine.closedSignal;
    const { Running, Pid } = await engine.call(
      "Cannot inspect the exec session",
      (abortSignal) => exec.inspect({ abortSignal }),
      { signal },
    );
    if (!Running || !Pid) return false;
    const groups = await readFile(`/proc/${Pid}/cgroup`, "utf8");
    if (!groups.includes(containerId)) return false;
    process.kill((await leadsItsGroup(Pid)) ? -Pid : Pid, name);
    return true;
  } catch {
    // It has exited, or permission was denied.
    return false;
  }
}

async function leadsItsGroup(processId: number): Promise<boolean> {
  const status = await readFile(`/proc/${processId}/stat`, "utf8");
  // The name is in parentheses and can contain anything. State, parent and group follow it.
  const group = status.slice(status.lastIndexOf(")") + 2).split(" ")[2];
  return group === String(processId);
}
