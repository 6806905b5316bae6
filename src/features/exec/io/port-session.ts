// Opens the TCP connections of `skein port-forward` to a task on this node.

import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { addAbortSignal } from "node:stream";
import { finished } from "node:stream/promises";
import { findNetworkHolder, findTaskSocketOwner } from "../../../agent/index.ts";
import { ProcSocketScanner } from "../../../agent/io/proc-socket-scanner.ts";
import type { Container, ContainerSession } from "../../../agent/runtime/index.ts";
import { ApiError } from "../../../api/contract/index.ts";
import { type Abortable, codeOf, messageOf } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { createByteSession } from "./byte-session.ts";
import { connectToContainerLoopback } from "./container-loopback.ts";
import { listensOnLoopback } from "./loopback-listener.ts";

const connectTimeoutMs = 10_000;

type TargetTask = {
  /** The task's name, for error messages. */
  readonly name: string;
  readonly main: Container;
  /** All containers of the task. */
  readonly containers: readonly Container[];
};

/** Wraps a TCP connection to a task's port as an exec session. Supports half-close. */
export async function openPortSession(
  task: TargetTask,
  port: number,
  { signal }: Abortable,
): Promise<ContainerSession> {
  const timeout = timeoutSignal(connectTimeoutMs, signal);
  const socket = await connectToTask(task, port, timeout).catch((cause: unknown) => {
    signal.throwIfAborted();
    const why = timeout.aborted
      ? `timed out after ${formatSeconds(connectTimeoutMs)}`
      : messageOf(cause);
    const message =
      codeOf(cause) === "ECONNREFUSED"
        ? `Nothing listens on port ${port} of ${task.name}. Check that this is the container's port.`
        : `Cannot connect to port ${port} of ${task.name}: ${why}. Check the task and its node, then try again.`;
    throw new ApiError("unreachable", message, { cause });
  });
  socket.allowHalfOpen = true;
  addAbortSignal(signal, socket.setNoDelay());
  return createByteSession({
    input: socket,
    output: socket.iterator({ destroyOnReturn: false }),
    ended: () => finished(socket),
  });
}

async function connectToTask({ main, containers }: TargetTask, port: number, signal: AbortSignal) {
  const holder = findNetworkHolder(containers);
  // The task has only a loopback interface.
  if (holder === undefined) return await connectToContainerLoopback(main, port, signal);
  const { address } = holder.network;
  if (address === undefined)
    return await dial(await findHostEndpoint(holder, containers, port), signal);
  try {
    return await dial({ address, port }, signal);
  } catch (error) {
    const isOnLoopback =
      holder.pid !== undefined && (await listensOnLoopback(holder.pid, "tcp", port));
    if (!isOnLoopback) throw error;
    return await connectToContainerLoopback(holder, port, signal);
  }
}

/**
 * Finds the address of a task on the host network. Ports of other processes must not be reachable
 * this way.
 */
async function findHostEndpoint(
  holder: NonNullable<ReturnType<typeof findNetworkHolder>>,
  containers: readonly Container[],
  port: number,
): Promise<{ readonly address: string; readonly port: number }> {
  const endpoint = holder.endpoints.find(({ target }) => target === port);
  if (endpoint !== undefined) return endpoint;
  const bound = holder.hostPorts.find((each) => each.target === port && each.protocol === "tcp");
  const owner = findTaskSocketOwner(holder, containers);
  const listeners = owner && (await new ProcSocketScanner().listeners(owner));
  if (listeners === undefined) throw new Error("the daemon cannot see the task's processes");
  const own = listeners.find(
    (each) => each.protocol === "tcp" && each.port === (bound?.hostPort ?? port),
  );
  if (own === undefined) throw Object.assign(new Error("refused"), { code: "ECONNREFUSED" });
  return own.address === "0.0.0.0" ? { ...own, address: "127.0.0.1" } : own;
}

async function dial(
  { address, port }: { readonly address: string; readonly port: number },
  signal: AbortSignal,
): Promise<Socket> {
  const socket = connect({ host: address, port, allowHalfOpen: true });
  try {
    await once(socket, "connect", { signal });
    return socket;
  } catch (error) {
    socket.destroy();
    throw error;
  }
}
