import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { addAbortListener } from "node:events";
import { Socket } from "node:net";
import type { Readable } from "node:stream";
import { formatSeconds } from "../units.ts";
import { killGroup } from "./kill-group.ts";

const outputMaxLength = 16 << 20;

type Outcome = { readonly status: number; readonly stdout: string; readonly stderr: string };

/**
 * A reusable shell that runs commands sequentially. It exits with this process and never keeps it
 * alive.
 */
export class ToolShell implements Disposable {
  readonly #child;
  readonly #ended = new AbortController();

  constructor(env: NodeJS.ProcessEnv) {
    // A new process group, so that its children can be killed with it.
    const child = spawn("/bin/sh", { env, detached: true });
    this.#child = child;
    child.on("error", (error) => this.#ended.abort(error));
    child.on("exit", () => this.#ended.abort(new Error("its shell has exited")));
    child.unref();
    for (const stream of child.stdio ?? []) {
      if (stream instanceof Socket) stream.on("error", () => undefined).unref();
    }
    // A service manager signals all processes at once, and the shell is still needed to remove
    // firewall rules.
    child.stdin?.write("trap : HUP INT TERM\n");
  }

  get isAlive(): boolean {
    return !this.#ended.signal.aborted;
  }

  /** The command must not read the shell's stdin. Rejects if the shell exits or is killed. */
  async run(command: string, timeoutMs: number): Promise<Outcome> {
    const { stdin, stdout, stderr } = this.#child;
    using _deadline = setTimeout(
      () => this.#kill(`it timed out after ${formatSeconds(timeoutMs)}`),
      timeoutMs,
    );
    const delimiter = randomUUID();
    stdin?.write(`${command}; printf %03d${delimiter} $?; printf ${delimiter} >&2\n`);
    const [out, errorOutput] = await Promise.all([
      this.#readUntil(stdout, delimiter),
      this.#readUntil(stderr, delimiter),
    ]);
    return { status: Number(out.slice(-3)), stdout: out.slice(0, -3), stderr: errorOutput };
  }

  [Symbol.dispose](): void {
    this.#child.stdin?.end();
  }

  /**
   * `stream` is undefined if the process ran out of descriptors. The spawn error then rejects the
   * read.
   */
  async #readUntil(stream: Readable | undefined, delimiter: string): Promise<string> {
    const { signal } = this.#ended;
    signal.throwIfAborted();
    const { promise, resolve, reject } = Promise.withResolvers<string>();
    using _ending = addAbortListener(signal, () => reject(signal.reason));
    let [text, tail] = ["", ""];
    const onData = (chunk: string) => {
      text += chunk;
      tail = (tail + chunk).slice(-delimiter.length);
      if (tail === delimiter) resolve(text.slice(0, -delimiter.length));
      else if (text.length > outputMaxLength) this.#kill("its output is too large");
    };
    stream?.setEncoding("utf8").on("data", onData);
    return await promise.finally(() => stream?.off("data", onData));
  }

  #kill(reason: string): void {
    if (this.isAlive) killGroup(this.#child.pid);
    this.#ended.abort(new Error(reason));
  }
}
