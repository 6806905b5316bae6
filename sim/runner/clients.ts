// Simulated clients of the Raft runner, whose calls are checked for linearizability.

import { codeOf, messageOf, randomBelow } from "../../src/lib/index.ts";
import { checkRegister, type Operation } from "../raft/linearizability.ts";
import { encodeWrite, maxKeys } from "../raft/register-state-machine.ts";
import { toProposalId } from "./applied-state.ts";
import type { RunnerContext } from "./context.ts";
import type { RunnerHost, RunnerInstance } from "./host.ts";

/** The register for filler writes, which is never read. */
const noiseKey = maxKeys - 1;

type Call = {
  readonly kind: "write" | "read";
  readonly key: number;
  value: number;
  readonly begin: number;
  end: number | undefined;
  isDone: boolean;
  /** The highest applied index when the call started. A read must cover it. */
  readonly minIndex: number;
  readonly onDone: () => void;
};

/**
 * Each client reads and writes registers through any node, one call at a time. It retries a write
 * with the same id, possibly on another node, until it times out and the outcome is unknown.
 */
export class RunnerClients {
  readonly #context: RunnerContext;
  readonly #hosts: readonly RunnerHost[];
  readonly #calls: Call[] = [];
  #isFaulty = true;
  #values = 0;
  #attempts = 0;
  completedCalls = 0;

  constructor(context: RunnerContext, hosts: readonly RunnerHost[]) {
    this.#context = context;
    this.#hosts = hosts;
  }

  begin(): void {
    for (let client = 0; client < this.#context.swarm.clients; client += 1)
      this.#scheduleNextCall();
    if (this.#context.swarm.noiseGapMs !== undefined) this.#scheduleNoise();
  }

  /** Stops starting calls. Those in flight must now complete. */
  end(): void {
    this.#isFaulty = false;
  }

  /** Describes a call that is still pending, if any. */
  get pendingCall(): string | undefined {
    for (const { instance } of this.#hosts) {
      const [pending] = instance?.pendingCalls ?? [];
      if (pending !== undefined) return `${pending} has neither succeeded nor failed`;
    }
    const call = this.#calls.find(({ isDone }) => !isDone);
    return call === undefined ? undefined : `a ${call.kind} has not completed`;
  }

  /** Starts a write and a read on every node, and returns a check for their completion. */
  callAllNodes(): { readonly missing: () => string | undefined } {
    const calls = this.#hosts.flatMap((host) =>
      (["write", "read"] as const).map((kind) => {
        const call = this.#newCall(kind);
        this.#attempt(call, host);
        return { host, call };
      }),
    );
    return {
      missing: () => {
        const open = calls.find(({ call }) => call.end === undefined);
        return open && `a new ${open.call.kind} through ${open.host.id} has not completed`;
      },
    };
  }

  /** Describes a register history that is not linearizable, if any. */
  findHistoryProblem(): string | undefined {
    for (let key = 0; key < this.#context.swarm.keys; key += 1) {
      const operations = this.#calls
        .filter((call) => call.key === key && (call.kind === "write" || call.end !== undefined))
        .map(({ kind, value, begin, end }): Operation => ({ kind, value, begin, end }));
      if (checkRegister(operations) !== "not_linearizable") continue;
      const lines = operations.map(
        ({ kind, value, begin, end }) =>
          `  ${begin.toFixed(1)} to ${end?.toFixed(1) ?? "?"}: ${kind} ${value}`,
      );
      return `register ${key} is not linearizable\n${lines.join("\n")}`;
    }
    return undefined;
  }

  #scheduleNextCall(): void {
    const { queue, random, swarm } = this.#context;
    queue.after(1 + random.next() * swarm.maxThinkMs, () => {
      if (!this.#isFaulty) return;
      const kind = random.next() < 0.6 ? "write" : "read";
      this.#attempt(this.#newCall(kind, () => this.#scheduleNextCall()));
    });
  }

  #scheduleNoise(): void {
    const { queue, random, swarm } = this.#context;
    queue.after(2 * random.next() * (swarm.noiseGapMs ?? 0), () => {
      if (!this.#isFaulty) return;
      const host = this.#pick();
      const instance = host?.active;
      this.#values += 1;
      const value = this.#values;
      if (host !== undefined && instance !== undefined) {
        instance.process.dispatch(() => void this.#write({ key: noiseKey, value }, host, instance));
      }
      this.#scheduleNoise();
    });
  }

  #newCall(kind: "write" | "read", onDone: () => void = () => undefined): Call {
    const { random, swarm, queue, checker } = this.#context;
    if (kind === "write") this.#values += 1;
    const call: Call = {
      kind,
      key: randomBelow(random, swarm.keys),
      value: kind === "write" ? this.#values : 0,
      begin: queue.now,
      end: undefined,
      isDone: false,
      minIndex: checker.lastIndex,
      onDone,
    };
    this.#calls.push(call);
    return call;
  }

  /** Sends the call to one node and schedules a retry. */
  #attempt(call: Call, through: RunnerHost | undefined = this.#pick()): void {
    const { queue, swarm, random } = this.#context;
    if (call.isDone) return;
    if (this.#isFaulty && queue.now - call.begin >= swarm.callTimeoutMs) {
      this.#finish(call);
      return;
    }
    const abort = new AbortController();
    const instance = through?.active;
    if (through !== undefined && instance !== undefined) {
      instance.process.dispatch(() => {
        if (call.kind === "write") void this.#writeFor(call, through, instance, abort.signal);
        else void this.#read(call, through, instance, abort.signal);
      });
    }
    queue.after(swarm.retryMs * (0.5 + random.next()), () => {
      if (call.isDone) return;
      const shouldAbort = random.next() < swarm.abortRate;
      if (shouldAbort)
        instance?.process.dispatch(() => abort.abort(new Error("The client cancelled the call.")));
      this.#attempt(call, random.next() < 0.3 ? through : this.#pick());
    });
  }

  async #writeFor(
    call: Call,
    host: RunnerHost,
    instance: RunnerInstance,
    signal: AbortSignal,
  ): Promise<void> {
    const isDone = await this.#write(call, host, instance, signal);
    if (isDone && !call.isDone) this.#finish(call, this.#context.queue.now);
  }

  /** Returns whether the write was acknowledged. */
  async #write(
    { key, value }: Pick<Call, "key" | "value">,
    host: RunnerHost,
    instance: RunnerInstance,
    signal: AbortSignal = new AbortController().signal,
  ): Promise<boolean> {
    const { trace, checker } = this.#context;
    const id = toProposalId(value);
    trace(() => `client: ${id} writes ${value} to register ${key} through ${host.id}`);
    this.#attempts += 1;
    const attempt = `${id} at ${host.id} (${this.#attempts})`;
    instance.pendingCalls.add(attempt);
    try {
      const index = await instance.runner.propose(encodeWrite(key, value), { id, signal });
      trace(() => `client: ${id} is at ${index}, via ${host.id}`);
      this.#checkAcknowledged(value, index, host, instance);
      return true;
    } catch (error) {
      trace(() => `client: ${id} fails at ${host.id}: ${codeOf(error) ?? messageOf(error)}`);
      const index = checker.indexOf(value);
      const isRefused = codeOf(error) === "no_quorum";
      if (isRefused && index !== undefined && instance.appliedBefore() >= index) {
        this.#reportViolation(`${host.id} refuses ${id}, which it has applied at ${index}`);
      }
      return false;
    } finally {
      instance.pendingCalls.delete(attempt);
    }
  }

  #checkAcknowledged(
    value: number,
    index: number,
    host: RunnerHost,
    instance: RunnerInstance,
  ): void {
    this.completedCalls += 1;
    const actualIndex = this.#context.checker.indexOf(value);
    if (actualIndex !== index || instance.state.index < index) {
      const actual =
        actualIndex === undefined ? "no node has applied it" : `it is at ${actualIndex}`;
      this.#reportViolation(
        `${host.id} acknowledges write ${value} at ${index}: ${actual}, and ${host.id} is at ${instance.state.index}`,
      );
    }
  }

  async #read(
    call: Call,
    host: RunnerHost,
    instance: RunnerInstance,
    signal: AbortSignal,
  ): Promise<void> {
    const { trace, queue } = this.#context;
    this.#attempts += 1;
    const what = `a read at ${host.id} (${this.#attempts})`;
    instance.pendingCalls.add(what);
    try {
      const index = await instance.runner.barrier({ signal });
      const { appliedIndex } = instance.runner.status.get();
      if (appliedIndex < index) {
        this.#reportViolation(
          `${host.id} confirms ${what} of ${index}, and has applied ${appliedIndex}`,
        );
      }
      if (index < call.minIndex) {
        this.#reportViolation(`${host.id} confirms a stale read of ${index}, not ${call.minIndex}`);
      }
      if (call.isDone) return;
      call.value = instance.state.valueOf(call.key);
      trace(() => `client: reads ${call.value} of register ${call.key} at ${host.id}`);
      this.completedCalls += 1;
      this.#finish(call, queue.now);
    } catch (error) {
      trace(() => `client: ${what} fails: ${codeOf(error) ?? messageOf(error)}`);
    } finally {
      instance.pendingCalls.delete(what);
    }
  }

  #finish(call: Call, end?: number): void {
    call.isDone = true;
    call.end = end;
    call.onDone();
  }

  #pick(): RunnerHost | undefined {
    const active = this.#hosts.filter((host) => host.active !== undefined);
    return active[randomBelow(this.#context.random, active.length)];
  }

  #reportViolation(text: string): void {
    this.#context.reportViolation(text);
  }
}
