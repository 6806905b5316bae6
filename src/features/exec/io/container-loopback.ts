// Connects to ports on a container's loopback interface, through a helper process in its network
// namespace.

import { type ChildProcess, spawn } from "node:child_process";
import type { Socket } from "node:net";
import type { Container } from "../../../agent/runtime/index.ts";
import { codeOf, messageOf, raceAbort } from "../../../lib/index.ts";

/** A helper exits after this long without a request. */
const idleMs = 10_000;
/** Each helper is a separate Node process. */
const maxHelpers = 8;

type ConnectRequest = { readonly id: number; readonly port: number };
type Reply = { readonly id: number; readonly code?: string | undefined };

/** Keyed by container. Module-level, because child processes belong to the whole daemon. */
const helpers = new Map<string, NamespaceHelper>();

/**
 * A socket stays in the network namespace in which it was created. So Skein's own Node connects
 * there and passes the socket back, and the image needs no tools.
 */
export async function connectToContainerLoopback(
  { id, pid }: Pick<Container, "id" | "pid">,
  port: number,
  signal: AbortSignal,
): Promise<Socket> {
  if (pid === undefined) throw new Error("the daemon cannot see the task's processes");
  // A restarted container has a new network namespace.
  const key = `${id} ${pid}`;
  if (!helpers.has(key) && helpers.size >= maxHelpers) {
    throw new Error(`its node is already forwarding to the loopback of ${maxHelpers} other tasks`);
  }
  const helper = helpers.getOrInsertComputed(
    key,
    () => new NamespaceHelper(pid, () => helpers.delete(key)),
  );
  const connecting = helper.connect(port);
  try {
    return await raceAbort(connecting, signal);
  } catch (error) {
    connecting.then(
      (late) => late.destroy(),
      () => undefined,
    );
    throw error;
  }
}

class NamespaceHelper {
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, PromiseWithResolvers<Socket>>();
  readonly #idle: NodeJS.Timeout;
  #lastId = 0;

  constructor(pid: number, onEnd: () => void) {
    const node = [process.execPath, "--disable-sigusr1", "--eval", `(${runHelper})()`];
    const child = spawn("nsenter", [`--net=/proc/${pid}/ns/net`, ...node], {
      env: { PATH: process.env["PATH"] },
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    this.#child = child;
    // Only a pending connection keeps the daemon alive.
    for (const part of [child, child.channel, child.stderr as Socket | null]) part?.unref();
    let stderr = "";
    let hasEnded = false;
    const end = (why: string) => {
      if (hasEnded) return;
      hasEnded = true;
      onEnd();
      clearTimeout(this.#idle);
      child.kill();
      const hint = process.getuid?.() === 0 ? "" : " (the daemon must run as root)";
      const failure = new Error(`it listens on the task's loopback, and ${why}${hint}`);
      for (const { reject } of this.#waiting.values()) reject(failure);
    };
    this.#idle = setTimeout(() => end("the connection timed out"), idleMs);
    child.stderr?.once("data", (text) => {
      stderr = String(text).split("\n", 1)[0] ?? "";
    });
    child.on("error", (error) => {
      if (child.pid === undefined) {
        end(codeOf(error) === "ENOENT" ? "nsenter is not installed" : messageOf(error));
      }
    });
    child.on("close", () => end(`its network namespace cannot be entered: ${stderr}`));
    child.on("message", ({ id, code }: Reply, socket) => {
      const waiter = this.#waiting.get(id);
      this.#waiting.delete(id);
      if (this.#waiting.size === 0) this.#idle.unref();
      if (socket !== undefined) waiter?.resolve(socket as Socket);
      else waiter?.reject(Object.assign(new Error(code), { code }));
    });
  }

  connect(port: number): Promise<Socket> {
    this.#lastId += 1;
    const waiter = Promise.withResolvers<Socket>();
    this.#waiting.set(this.#lastId, waiter);
    this.#idle.refresh().ref();
    // If the send fails, the child's exit reports the cause.
    this.#child.send?.({ id: this.#lastId, port } satisfies ConnectRequest, () => undefined);
    return waiter.promise;
  }
}

/** Passed to the child as source text, so it must be self-contained. Exits with the daemon. */
function runHelper(): void {
  const net = process.getBuiltinModule("node:net");
  const attempt = (
    request: ConnectRequest,
    [host = "", ...others]: readonly string[],
    code?: string,
  ) => {
    const { id, port } = request;
    // Paused, so that this process does not consume the server's first bytes.
    const socket = net.connect({ host, port }).pause();
    socket.once("connect", () => process.send?.({ id } satisfies Reply, socket));
    socket.once("error", (error: NodeJS.ErrnoException) => {
      if (others.length > 0) attempt(request, others, error.code);
      else process.send?.({ id, code: code ?? error.code } satisfies Reply);
    });
  };
  process.on("message", (request: ConnectRequest) => attempt(request, ["127.0.0.1", "::1"]));
}
