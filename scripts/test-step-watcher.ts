// Limits the time of each case of a test process. tap's own timeout does not serve: it counts the
// time of subtests and of waiting for a core, cannot fire in an endless loop, and leaves the code of
// the case running.

import type { ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import type { Duplex, Readable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import { describeDescendants } from "./test-clock.ts";
import type { Step, StepMessage } from "./test-steps.ts";

/** A step that has exceeded its limit, and what it was waiting for. */
export type StuckStep = Step & { readonly pending: readonly string[] };

/** How long a stuck process gets to answer, and then to print its stack. */
const answerMs = 3_000;

export class StepWatcher {
  readonly #child: ChildProcess;
  readonly #channel: Duplex;
  readonly #hasAnswered = Promise.withResolvers<void>();
  readonly #hasPrintedStack = Promise.withResolvers<void>();
  /** By the id of their step. */
  readonly #usedMs = new Map<string, number>();
  #running: readonly Step[] = [];
  #pending: readonly string[] | undefined;
  #stack: string[] | undefined;

  /** The child needs pipes as its standard error and as descriptor 3. */
  constructor(child: ChildProcess) {
    this.#child = child;
    this.#channel = child.stdio[3] as Duplex;
    createInterface({ input: this.#channel })
      .on("line", (line) => this.#receive(line))
      .on("close", this.#hasAnswered.resolve)
      .on("error", () => undefined); // The process has ended.
    createInterface({ input: child.stderr as Readable })
      .on("line", (line) => this.#receiveError(line))
      .on("close", this.#hasPrintedStack.resolve);
  }

  /** Counts time for the steps that run. Returns one that has now used more than `limitMs`. */
  advance(ms: number, limitMs: number): Step | undefined {
    const usedMs = ({ id }: Step) => this.#usedMs.get(id) ?? 0;
    for (const step of this.#running) this.#usedMs.set(step.id, usedMs(step) + ms);
    return this.#running.find((step) => usedMs(step) > limitMs);
  }

  /** Asks the process what it waits for. This may end the process. */
  async examine(step: Step): Promise<StuckStep> {
    const processes = describeDescendants(this.#child.pid ?? 0);
    this.#channel.write(`${step.id}\n`);
    await Promise.race([this.#hasAnswered.promise, sleep(answerMs, undefined, { ref: false })]);
    if (this.#pending !== undefined) return { ...step, pending: [...processes, ...this.#pending] };
    this.#child.kill("SIGINT");
    await Promise.race([this.#hasPrintedStack.promise, sleep(answerMs, undefined, { ref: false })]);
    const blocked = "synchronous code blocks the event loop";
    return { ...step, pending: [blocked, ...(this.#stack ?? []), ...processes] };
  }

  #receive(line: string): void {
    // A process that is killed may leave half a line.
    if (!line.endsWith("]}")) return;
    const message: StepMessage = JSON.parse(line);
    if ("running" in message) this.#running = message.running;
    else this.#pending = message.pending;
  }

  #receiveError(line: string): void {
    if (line.startsWith("KEYBOARD_INTERRUPT:")) this.#stack = [];
    else if (this.#stack === undefined) console.error(line);
    else this.#stack.push(line.trim());
  }
}
