// Creates X.509 certificates in a short-lived child process, to keep the library out of the
// daemon's memory.

import { type ChildProcess, fork } from "node:child_process";
import type * as x509 from "./x509.ts";

/** How long the child stays after its last job, since nodes often join in groups. */
const idleMs = 3_000;
/** Timeout for the next response, allowing for a very busy host. */
const patienceMs = 8_000;

type Works = typeof x509;
type Result<Name extends keyof Works> = Awaited<ReturnType<Works[Name]>>;
type Job = { readonly id: number; readonly name: keyof Works; readonly given: unknown };
/** `result` is absent if the job failed. */
type Answer = { readonly id: number; readonly result?: unknown };

let running: X509Process | undefined;
let jobs = 0;

/**
 * Runs a function of `x509.ts` in the child process. The library takes 7 MiB that even a worker
 * thread does not release, and is needed only for joins and renewals. If the child fails, the
 * function runs in this process, where it throws its own error.
 */
export async function runApart<Name extends keyof Works>(
  name: Name,
  given: Parameters<Works[Name]>[0],
): Promise<Result<Name>> {
  jobs += 1;
  const job = { id: jobs, name, given };
  const result = await handOver(job).catch(() => undefined);
  return (result ?? (await perform(job))) as Result<Name>;
}

async function handOver(job: Job): Promise<unknown> {
  if (running === undefined || running.isOver) running = new X509Process();
  return await running.ask(job);
}

async function perform({ name, given }: Job): Promise<unknown> {
  return await (await import("./x509.ts"))[name](given as never);
}

/** Keeps the parent alive only while a job is pending, and exits with the parent. */
class X509Process {
  isOver = false;
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, (result: unknown) => void>();
  #timer: NodeJS.Timeout | undefined;

  constructor() {
    this.#child = fork(import.meta.filename, {
      // The child receives the CA key, so no signal may open its debugger.
      execArgv: ["--disable-sigusr1"],
      stdio: ["ignore", "ignore", "ignore", "ipc"],
    });
    this.#child.on("message", (answer: Answer) => this.#take(answer));
    this.#child.on("error", () => this.#end());
    this.#child.on("exit", () => this.#end());
    this.#child.unref();
    this.#child.channel?.unref();
  }

  /** Resolves to undefined if the job or the process failed. */
  ask(job: Job): Promise<unknown> {
    if (this.#waiting.size === 0) this.#endIn(patienceMs);
    return new Promise((resolve) => {
      this.#waiting.set(job.id, resolve);
      this.#child.send(job);
    });
  }

  #take({ id, result }: Answer): void {
    this.#waiting.get(id)?.(result);
    this.#waiting.delete(id);
    if (this.#waiting.size > 0) this.#endIn(patienceMs);
    else this.#endIn(idleMs).unref();
  }

  #endIn(ms: number): NodeJS.Timeout {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => this.#end(), Math.min(ms, patienceMs));
    return this.#timer;
  }

  #end(): void {
    this.isOver = true;
    clearTimeout(this.#timer);
    if (this.#child.connected) this.#child.disconnect();
    if (this.#waiting.size > 0 && this.#child.pid !== undefined) this.#child.kill("SIGKILL");
    for (const resolve of this.#waiting.values()) resolve(undefined);
    this.#waiting.clear();
  }
}

if (import.meta.main) {
  process.on("message", async (job: Job) => {
    const answer: Answer = { id: job.id, result: await perform(job).catch(() => undefined) };
    process.send?.(answer);
  });
}
