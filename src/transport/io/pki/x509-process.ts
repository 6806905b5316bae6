// Creates X.509 certificates in a short-lived child process, to keep the library out of the
// daemon's memory.

import { type ChildProcess, fork } from "node:child_process";
import type * as x509 from "./x509.ts";

/** How long the child stays after its last job, since nodes often join in groups. */
const idleMs = 3_000;
/** Timeout for the next response, allowing for a very busy host. */
const responseTimeoutMs = 8_000;

type Operations = typeof x509;
type Result<Name extends keyof Operations> = Awaited<ReturnType<Operations[Name]>>;
type Job = { readonly id: number; readonly name: keyof Operations; readonly given: unknown };
/** `result` is absent if the job failed. */
type JobResponse = { readonly id: number; readonly result?: unknown };

let running: X509Process | undefined;
let jobCount = 0;

/**
 * Runs a function of `x509.ts` in the child process. The library takes 7 MiB that even a worker
 * thread does not release, and is needed only for joins and renewals. If the child fails, the
 * function runs in this process, where it throws its own error.
 */
export async function runX509Job<Name extends keyof Operations>(
  name: Name,
  input: Parameters<Operations[Name]>[0],
): Promise<Result<Name>> {
  jobCount += 1;
  const job = { id: jobCount, name, given: input };
  const result = await runInChild(job).catch(() => undefined);
  return (result ?? (await perform(job))) as Result<Name>;
}

async function runInChild(job: Job): Promise<unknown> {
  if (running === undefined || running.hasEnded) running = new X509Process();
  return await running.run(job);
}

async function perform({ name, given: input }: Job): Promise<unknown> {
  return await (await import("./x509.ts"))[name](input as never);
}

/** Keeps the parent alive only while a job is pending, and exits with the parent. */
class X509Process {
  hasEnded = false;
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, (result: unknown) => void>();
  #timer: NodeJS.Timeout | undefined;

  constructor() {
    this.#child = fork(import.meta.filename, {
      // The child receives the CA key, so no signal may open its debugger.
      execArgv: ["--disable-sigusr1"],
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    });
    this.#child.on("message", (response: JobResponse) => this.#handleResponse(response));
    this.#child.on("error", () => this.#end());
    this.#child.on("exit", () => this.#end());
    this.#child.unref();
    this.#child.channel?.unref();
  }

  /** Resolves to undefined if the job or the process failed. */
  run(job: Job): Promise<unknown> {
    if (this.#waiting.size === 0) this.#endIn(responseTimeoutMs);
    return new Promise((resolve) => {
      this.#waiting.set(job.id, resolve);
      this.#child.send(job);
    });
  }

  #handleResponse({ id, result }: JobResponse): void {
    this.#waiting.get(id)?.(result);
    this.#waiting.delete(id);
    if (this.#waiting.size > 0) this.#endIn(responseTimeoutMs);
    else this.#endIn(idleMs).unref();
  }

  #endIn(ms: number): NodeJS.Timeout {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#end(), Math.min(ms, responseTimeoutMs));
    return this.#timer;
  }

  #end(): void {
    this.hasEnded = true;
    clearTimeout(this.#timer);
    if (this.#child.connected) this.#child.disconnect();
    if (this.#waiting.size > 0 && this.#child.pid !== undefined) this.#child.kill("SIGKILL");
    for (const resolve of this.#waiting.values()) resolve(undefined);
    this.#waiting.clear();
  }
}

if (import.meta.main) {
  process.on("message", async (job: Job) => {
    const response: JobResponse = { id: job.id, result: await perform(job).catch(() => undefined) };
    process.send?.(response);
  });
}
