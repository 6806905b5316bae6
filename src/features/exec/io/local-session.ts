import {
  type Container,
  type ContainerSession,
  containerLabels,
} from "../../../agent/runtime/index.ts";
import { isSandbox } from "../../../agent/runtime/sandbox.ts";
import type { ExecSessionRequest } from "../../../api/contract/exec/index.ts";
import { ApiError } from "../../../api/contract/index.ts";
import { codeOf, messageOf, raceAbort, splitServiceKey } from "../../../lib/index.ts";
import {
  type ClusterState,
  nodeName,
  type Task,
  taskName,
  templateOf,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";

type Deps = Pick<NodeContext, "self" | "state" | "runtime">;

/** Opens an exec, attach, file or port session to a task on this node. */
export async function openLocalSession(
  deps: Deps,
  { task, request }: { readonly task: Task; readonly request: ExecSessionRequest },
  signal: AbortSignal,
): Promise<ContainerSession> {
  const { runtime, state, self } = deps;
  const isSandboxed = templateOf(state.get(), task)?.sandbox !== undefined;
  if (request.kind === "attach" && !isSandboxed) return await attach(deps, task, signal);
  const name = taskName(state.get(), task);
  const node = nodeName(state.get(), self);
  const containers = (await runtime.list({ signal })).filter((each) => each.taskId === task.id);
  // A pod's ports stay reachable while its main container is down.
  const sandbox = containers.find((each) => isSandbox(each) && each.state.kind === "running");
  const container =
    (request.kind === "connect" && sandbox) ||
    findNewestContainer(
      containers.filter((each) => !isSandbox(each)),
      request.container ?? listContainerNames(task, state.get())[0],
    );
  if ("path" in request) {
    if (runtime.files === undefined) {
      const message = `Task ${name} is a plain process, which uses the file system of its host ${node}. Copy files with scp, or through exec.`;
      throw new ApiError("invalid", message);
    }
    if (container === undefined) {
      throw new ApiError(
        "conflict",
        `Task ${name} has no container on node ${node}. See: skein ps`,
      );
    }
    const { openFileSession } = await import("./file-session.ts");
    return openFileSession(runtime.files, container.id, { request, signal });
  }
  if (container?.state.kind !== "running") {
    const message = `Task ${name} has no running container on node ${node}. See: skein ps`;
    throw new ApiError("conflict", message);
  }
  if (request.kind === "attach")
    return await runtime.attach(task.id, { containerId: container.id, signal });
  if (request.kind === "connect") {
    const { openPortSession } = await import("./port-session.ts");
    return await openPortSession({ name, main: container, containers }, request.port, { signal });
  }
  const { command: argv, environment, workingDirectory, user, tty, stdin } = request;
  return await runtime.openExec(
    container.id,
    {
      argv,
      environment,
      tty,
      stdin,
      ...(workingDirectory === undefined ? {} : { workingDirectory }),
      ...(user === undefined ? {} : { user }),
    },
    { signal },
  );
}

/** Returns the names of a task's containers, the main one first. */
export function listContainerNames(task: Task, state: ClusterState): readonly string[] {
  const pod = templateOf(state, task)?.pod;
  if (pod === undefined) return [splitServiceKey(task.service).name];
  return [pod.main, ...pod.others.map(({ name }) => name)];
}

/** Finds the running container with this name, or else the most recently started one. */
function findNewestContainer(
  containers: readonly Container[],
  name: string | undefined,
): Container | undefined {
  const startsOf = ({ labels }: Container) => Number(labels[containerLabels.restarts] ?? 0);
  // The container of a single-container task has no name label.
  const named = containers.filter(({ labels }) =>
    [undefined, name].includes(labels[containerLabels.container]),
  );
  return (
    named.find(({ state }) => state.kind === "running") ??
    named.toSorted((a, b) => startsOf(b) - startsOf(a))[0]
  );
}

/** Waits until the task's container starts, or the task ends without starting it. */
async function attach(
  { runtime, state }: Deps,
  task: Task,
  signal: AbortSignal,
): Promise<ContainerSession> {
  const failed = new AbortController();
  const check = () => {
    const now = state.get().tasks.get(task.id);
    if (now?.desired === "running" && now.result === undefined) return;
    const why = now?.result?.message || now?.stopReason || "The task was removed.";
    failed.abort(toStartError(why));
  };
  const stop = state.subscribe(check);
  try {
    check();
    // A state change may abort only this wait, not the session that outlives it.
    failed.signal.throwIfAborted();
    return await raceAbort(runtime.attach(task.id, { signal }), failed.signal);
  } catch (error) {
    throw codeOf(error) === "invalid_request" ? toStartError(messageOf(error)) : error;
  } finally {
    stop();
  }
}

/** A container's process could not start. Carries the exit code that a shell would use. */
export class StartError extends ApiError {
  readonly exitCode: number | undefined;

  constructor(message: string, exitCode: number | undefined) {
    super("invalid", message);
    this.exitCode = exitCode;
  }
}

function toStartError(message: string): StartError {
  if (/permission denied/i.test(message)) return new StartError(message, 126);
  const isMissing = /executable file not found|exec: .*no such file or directory/i.test(message);
  return new StartError(message, isMissing ? 127 : undefined);
}
