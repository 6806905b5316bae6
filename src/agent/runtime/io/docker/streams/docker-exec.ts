import { readFile } from "node:fs/promises";
import type { Exec } from "dockerode";
import type { Abortable } from "../../../../../lib/index.ts";
import { RuntimeError } from "../../../errors.ts";
import type { OwnDockerContainers } from "../containers/docker-lifecycle.ts";
import { type DockerEngine, withoutArguments } from "../docker-engine.ts";
import { readFrames } from "./docker-logs.ts";

const maxExecOutputBytes = 4 * 1024;

/**
 * Runs a command in a container; whatever it prints beyond the limit is read and dropped. When it
 * is given up, the engine says whether the command or the engine itself has taken too long.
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
    throw signal.reason; // Rather than what the abort did to the stream.
  }
}

/** The command has not begun, or has ended without the engine's telling so. */
function tooSlow(what: string, cause: unknown): RuntimeError {
  const message = `${what}: the container engine did not answer in time.`;
  return new RuntimeError("engine_unreachable", message, { cause });
}

/**
 * Signals a command with its children; false when nothing runs there any more, or nothing can
 * be done. The engine cannot end an exec, so the process is signalled from outside, and only
 * when its control group proves that it belongs to the container: under another process
 * namespace the number would mean somebody else.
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
      "The command cannot be looked up",
      (abortSignal) => exec.inspect({ abortSignal }),
      { signal },
    );
    if (!Running || !Pid) return false;
    const groups = await readFile(`/proc/${Pid}/cgroup`, "utf8");
    if (!groups.includes(containerId)) return false;
    process.kill((await leadsItsGroup(Pid)) ? -Pid : Pid, name);
    return true;
  } catch {
    // It has ended by itself, or we may not: either way nothing else can be done.
    return false;
  }
}

async function leadsItsGroup(processId: number): Promise<boolean> {
  const status = await readFile(`/proc/${processId}/stat`, "utf8");
  // After the name, which is in brackets and may hold anything: state, parent, group.
  const group = status.slice(status.lastIndexOf(")") + 2).split(" ")[2];
  return group === String(processId);
}
