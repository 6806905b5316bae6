import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { retryUntilSuccess } from "../orchestrate-testbed.ts";
import type { MeasurementOptions } from "../scale/measurement.ts";
import type { Agent } from "./agents.ts";

const startLimitMs = 180_000;
const pollMs = 5;

/** Services of sleeping processes. Each records its own pid, so no agent is asked what runs. */
export class Workload {
  readonly #agent: Agent;
  readonly #options: MeasurementOptions;
  readonly #running: string[] = [];
  readonly #pidFile: string;
  readonly #program: string;
  #submitted = 0;

  constructor(agent: Agent, options: MeasurementOptions) {
    this.#agent = agent;
    this.#options = options;
    this.#pidFile = join(options.directory, "pids");
    this.#program = join(options.directory, "task");
    writeFileSync(this.#pidFile, "");
    const script = `#!/bin/sh\necho $$ >>'${this.#pidFile}'\nexec sleep 99999\n`;
    writeFileSync(this.#program, script, { mode: 0o755 });
  }

  /** Returns the tasks started since the last `stopAll`. */
  readPids(): readonly number[] {
    return readFileSync(this.#pidFile, "utf8").match(/\d+/g)?.map(Number) ?? [];
  }

  /** Submits a new service, and returns the milliseconds until all its tasks run. */
  submit(replicas: number): Promise<number> {
    this.#submitted += 1;
    const name = `service${this.#submitted}`;
    this.#running.push(name);
    return this.#timeStarts(replicas, () => this.#agent.submit(name, this.#program, replicas));
  }

  /** Kills a task, and returns the milliseconds until it runs again. */
  kill(pid: number): Promise<number> {
    return this.#timeStarts(1, () => process.kill(pid, "SIGKILL"));
  }

  async stopAll(): Promise<void> {
    for (const name of this.#running.splice(0)) await this.#agent.stop(name);
    const probe = async () => {
      const left = this.readPids().filter((pid) => existsSync(`/proc/${pid}`));
      if (left.length > 0) throw new Error(`${left.length} still run`);
    };
    await retryUntilSuccess("The tasks did not stop", probe, this.#options);
    writeFileSync(this.#pidFile, "");
    await sleep(2_000);
  }

  async #timeStarts(count: number, action: () => unknown): Promise<number> {
    const expected = this.readPids().length + count;
    const fromMs = performance.now();
    const untilStarted = async () => {
      while (this.readPids().length < expected) {
        if (performance.now() - fromMs > startLimitMs)
          throw new Error(`${count} tasks did not start within ${startLimitMs / 1_000} s.`);
        await sleep(pollMs);
      }
      return performance.now() - fromMs;
    };
    const [tookMs] = await Promise.all([untilStarted(), action()]);
    await sleep(this.#options.seconds * 1_000);
    return tookMs;
  }
}
