// Collects what users see, passes it to the checker, and lets operations wait for it.

import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { WaitTimeoutError } from "../../until.ts";
import { numbers, type StorageCluster } from "../replication/cluster.ts";
import { isSlowDiskAlert } from "../slow-disk.ts";
import { neighbour } from "../test-hosts.ts";
import { Checker, type Observation, type Observed, type Period } from "./checker.ts";
import { addresses, floatingAddress } from "./release.ts";

export const receiver = { host: neighbour.address, port: 9093 };

const pollMs = 1_000;
const queryTimeoutMs = 15_000;
const waitTimeoutMs = 180_000;
/** Long enough for every replica to get a request. */
const recentMs = 3_000;

export class Observer implements Disposable {
  /** Ignores everything until {@link startChecking}. */
  checker = new Checker(Infinity);
  /** The nodes whose API may be unavailable. */
  readonly restarting = new Set<number>();
  readonly #cluster: StorageCluster;
  readonly #users;
  /** Aborted with the first violation. */
  readonly #end = new AbortController();
  #recent: Observation[] = [];

  constructor(cluster: StorageCluster) {
    this.#cluster = cluster;
    const { hosts } = cluster;
    const nodes = Object.fromEntries(numbers.map((node) => [`m${node}`, hosts.address(node)]));
    const job = { hosts: { ...nodes, [floatingAddress]: floatingAddress }, addresses, receiver };
    const program = join(import.meta.dirname, "users.mjs");
    this.#users = hosts.open(neighbour.number, [process.execPath, program, JSON.stringify(job)]);
    this.#users.stderr.pipe(process.stderr);
    this.#users.on("exit", () => this.fail(new Error("the users' process has exited")));
    createInterface(this.#users.stdout).on("line", (line) => this.record(JSON.parse(line)));
    for (const node of numbers) void this.#poll(node);
  }

  get signal(): AbortSignal {
    return this.#end.signal;
  }

  fail(error: unknown): void {
    this.#end.abort(error);
  }

  startChecking(): void {
    this.checker = new Checker(Date.now());
  }

  /** Begins a period of the checker, and returns the function that ends it. */
  begin(period: Period): () => void {
    this.checker.periods.push(period);
    return () => {
      period.untilMs ??= Date.now();
    };
  }

  record(seen: Observation): void {
    if ("failure" in seen && this.checker.wasOff(seen)) return;
    this.#recent = [...this.#recent.filter(({ atMs }) => atMs > Date.now() - recentMs), seen];
    const violation = this.checker.check(seen);
    if (violation) this.fail(new Error(`${new Date(seen.atMs).toISOString()}: ${violation}`));
  }

  /** The observations of the last seconds. */
  recent<Kind extends Observation["kind"]>(kind: Kind): Observed<Kind>[] {
    return this.#recent.filter((seen): seen is Observed<Kind> => seen.kind === kind);
  }

  /** Whether there is an observation through each node that has power. */
  coversAllNodes(observations: readonly { via: string }[]): boolean {
    const seen = new Set(observations.map(({ via }) => via));
    return [...this.#cluster.running].every((node) => seen.has(`m${node}`));
  }

  /** Whether there is also one through the floating address. */
  coversAllAddresses(observations: readonly { via: string }[]): boolean {
    const hasFloating = observations.some(({ via }) => via === floatingAddress);
    return hasFloating && this.coversAllNodes(observations);
  }

  /**
   * Waits until `findProblem` returns nothing. It is first called when all recent observations are
   * newer than the command that has just run.
   */
  async until(findProblem: () => Promise<string | undefined> | string | undefined): Promise<void> {
    const { signal } = this;
    await sleep(recentMs, undefined, { signal });
    let problem: string | undefined;
    const isSolved = async () => {
      problem = await findProblem();
      return problem === undefined;
    };
    try {
      await this.#cluster.watch.until("the step's effect", waitTimeoutMs, isSolved, {
        pollMs,
        signal,
      });
    } catch (error) {
      if (!(error instanceof WaitTimeoutError)) throw error;
      // The drill's report has only the message, which must therefore name the problem.
      throw new WaitTimeoutError(`${error.message}, but ${problem}`, error.details);
    }
  }

  [Symbol.dispose](): void {
    this.#end.abort();
    this.#users.stdin.end();
  }

  async #poll(node: number): Promise<void> {
    const via = `m${node}`;
    while (!this.signal.aborted) {
      const wasRestarting = this.restarting.has(node);
      const signal = AbortSignal.timeout(queryTimeoutMs);
      try {
        const api = this.#cluster.api(node);
        const listed = await api.call("listAttention", { signal });
        const alerts = listed.filter((alert) => !isSlowDiskAlert(alert));
        this.record({ kind: "alerts", via, atMs: Date.now(), alerts });
        const volumes = await api.call("listProtectedVolumes", { signal });
        this.record({ kind: "volumes", via, atMs: Date.now(), volumes });
      } catch (error) {
        if (!wasRestarting && !this.restarting.has(node))
          this.fail(new Error(`the API of ${via} failed: ${error}`));
      }
      await sleep(pollMs);
    }
  }
}
