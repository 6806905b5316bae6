// Connects to ports on a container's loopback interface, through a helper process in its network
// namespace.

import { type ChildProcess, spawn } from "node:child_process";
import type { Socket } from "node:net";
import type { Container } from "../../../agent/runtime/index.ts";
import { codeOf, messageOf, raceAbort } from "../../../lib/index.ts";

/** A helper exits after this long without a request. */
const idleMs = 10_000;
/** Each helper is a separate Node process. */
const maxInsiders = 8;

type Question = { readonly id: number; readonly port: number };
type Reply = { readonly id: number; readonly code?: string | undefined };

/** Keyed by container. Module-level, because child processes belong to the whole daemon. */
const insiders = new Map<string, Insider>();

/**
 * A socket stays in the network namespace in which it was created. So Skein's own Node connects
 * there and passes the socket back, and the image needs no tools.
 */
export async function connectWithin(
  { id, pid }: Pick<Container, "id" | "pid">,
  port: number,
  signal: AbortSignal,
): Promise<Socket> {
  if (pid === undefined) throw new Error("the daemon cannot see the task's processes");
  // A restarted container has a new network namespace.
  const key = `${id} ${pid}`;
  if (!insiders.has(key) && insiders.size >= maxInsiders) {
    throw new Error(`its node is already forwarding to the loopback of ${maxInsiders} other tasks`);
  }
  const insider = insiders.getOrInsertComputed(
    key,
    () => new Insider(pid, () => insiders.delete(key)),
  );
  const connecting = insider.connect(port);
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

class Insider {
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, PromiseWithResolvers<Socket>>();
  readonly #idle: NodeJS.Timeout;
  #asked = 0;

  constructor(pid: number, onEnd: () => void) {
    const node = [process.execPath, "--disable-sigusr1", "--eval", `(${serveWithin})()`];
    const child = spawn("nsenter", [`--net=/proc/${pid}/ns/net`, ...node], {
      env: { PATH: process.env["PATH"] },
      stdio: ["ignore", "ignore", "pipe", "ipc"],
    });
    this.#child = child;
    // Only a pending connection keeps the daemon alive.
    for (const part of [child, child.channel, child.stderr as Socket | null]) part?.unref();
    let said = "";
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
      said = String(text).split("\n", 1)[0] ?? "";
    });
    child.on("error", (error) => {
      if (child.pid === undefined) {
        end(codeOf(error) === "ENOENT" ? "nsenter is not installed" : messageOf(error));
      }
    });
    child.on("close", () => end(`its network namespace cannot be entered: ${said}`));
    child.on("message", ({ id, code }: Reply, socket) => {
      const waiter = this.#waiting.get(id);
      this.#waiting.delete(id);
      if (this.#waiting.size === 0) this.#idle.unref();
      if (socket !== undefined) waiter?.resolve(socket as Socket);
      else waiter?.reject(Object.assign(new Error(code), { code }));
    });
  }

  connect(port: number): Promise<Socket> {
    this.#asked += 1;
    const waiter = Promise.withResolvers<Socket>();
    this.#waiting.set(this.#asked, waiter);
    this.#idle.refresh().ref();
    // If the send fails, the child's exit reports the cause.
    this.#child.send?.({ id: this.#asked, port } satisfies Question, () => undefined);
    return waiter.promise;
  }
}

/** Passed to the child as source text, so it must be self-contained. Exits with the daemon. */
function serveWithin(): void {
  const net = process.getBuiltinModule("node:net");
  const attempt = (
    question: Question,
    [host = "", ...others]: readonly string[],
    code?: string,
  ) => {
    const { id, port } = question;
    // Paused, so that this process does not consume the server's first bytes.
    const socket = net.connect({ host, port }).pause();
    socket.once("connect", () => process.send?.({ id } satisfies Reply, socket));
    socket.once("error", (error: NodeJS.ErrnoException) => {
      if (others.length > 0) attempt(question, others, error.code);
      else process.send?.({ id, code: code ?? error.code } satisfies Reply);
    });
  };
  process.on("message", (question: Question) => attempt(question, ["127.0.0.1", "::1"]));
}
