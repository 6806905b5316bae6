// Runs a program on untrusted input. Unlike `runProgram`, it does not rely on the program to stop.

import { spawn } from "node:child_process";
import { once } from "node:events";
import { Server, type Socket } from "node:net";
import { Writable } from "node:stream";
import { type Abortable, onAbort } from "../../../../lib/index.ts";
import { findProgram } from "../../../../lib/io/find-program.ts";
import { killGroup } from "../../../../lib/io/kill-group.ts";
import { findParentGuard } from "../../../../lib/io/run-program.ts";
import { toolEnvironment } from "../../../../lib/io/run-tool.ts";
import { maxMemoryBytes, maxOutputBytes, maxRepositoryBytes } from "../limits.ts";
import { RenderError } from "../rendered.ts";

type Options = Abortable & {
  readonly env: NodeJS.ProcessEnv;
  /** The contents of the file descriptors from 3 on. */
  readonly inputs?: readonly (string | Uint8Array)[];
  /** Serves a listening socket that the program sends over Node's IPC channel, until it ends. */
  readonly onConnection?: ((socket: Socket) => void) | undefined;
};

type Outcome =
  | { readonly kind: "done"; readonly stdout: Buffer }
  | { readonly kind: "failed"; readonly stderr: string; readonly isKilled: boolean }
  | { readonly kind: "overflow" };

const maxErrorLength = 4_000;
/** The umask makes the modes of a checkout the same on every node. A core dump could hold a key. */
const setLimits = `umask 022 && ulimit -c 0 && ulimit -d ${maxMemoryBytes / 1024} && ulimit -f ${maxRepositoryBytes / 512} && exec "$@"`;

/** Limits memory, output and file size. Cancelling kills the program and its children. */
export async function runLimited(
  command: readonly string[],
  { env, inputs = [], onConnection, signal }: Options,
): Promise<Outcome> {
  const args = ["-c", setLimits, "sh", ...(await findParentGuard()), ...command];
  signal.throwIfAborted();
  const child = spawn("/bin/sh", args, {
    cwd: "/",
    env: { ...toolEnvironment(), ...env },
    detached: true,
    stdio: [
      "ignore",
      "pipe",
      "pipe",
      ...inputs.map(() => "pipe" as const),
      onConnection ? "ipc" : "ignore",
    ],
  });
  using listeners = new DisposableStack();
  child.once("message", (_message, listener) => {
    if (!(listener instanceof Server) || onConnection === undefined) return;
    listener.on("connection", (socket) => onConnection(socket.setNoDelay()));
    listener.on("error", () => killGroup(child.pid));
    listeners.defer(() => listener.close());
  });
  using _cancellation = onAbort(signal, () => killGroup(child.pid));
  for (const [index, input] of inputs.entries()) {
    const pipe = child.stdio[3 + index];
    // If the program stops reading, its own error says why.
    if (pipe instanceof Writable) pipe.on("error", () => undefined).end(input);
  }
  const chunks: Buffer[] = [];
  let size = 0;
  let stderr = "";
  child.stdout?.on("data", (chunk: Buffer) => {
    size += chunk.length;
    if (size <= maxOutputBytes) chunks.push(chunk);
    else killGroup(child.pid);
  });
  child.stderr?.setEncoding("utf8").on("data", (chunk: string) => {
    stderr = (stderr + chunk).slice(0, maxErrorLength);
  });
  const [status, killedBy] = await once(child, "close");
  signal.throwIfAborted();
  if (size > maxOutputBytes) return { kind: "overflow" };
  if (status === 0) return { kind: "done", stdout: Buffer.concat(chunks) };
  // bwrap reports the signal that ended its child as a shell does.
  const isKilled = killedBy !== null || status > 128;
  return {
    kind: "failed",
    stderr: stderr.trim() || `it ended with ${killedBy ?? status}`,
    isKilled,
  };
}

/** Returns the program's path. @throws RenderError naming the package to install */
export function requireProgram(name: string, packageName = name): string {
  const path = findProgram(name);
  if (path !== undefined) return path;
  throw new RenderError(
    "unavailable",
    `The program ${name} is missing on the leader. Install ${packageName} on every node that can become a voter.`,
  );
}
