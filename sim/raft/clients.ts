// Simulated clients whose reads and writes are checked for linearizability.

import { encodeProposal } from "../../src/raft/proposal.ts";
import { Violation } from "./checker.ts";
import type { RaftSimContext } from "./context.ts";
import { checkRegister, type Operation } from "./linearizability.ts";
import type { RaftSimNetwork } from "./network.ts";
import type { RaftSimNode } from "./node.ts";
import type { RaftProcess } from "./process.ts";
import { encodeWrite } from "./register-state-machine.ts";

/** Client pause after healing, so that members limited to one entry per round trip can catch up. */
const restTicks = 100;

type Call = {
  readonly kind: "write" | "read";
  readonly id: string;
  readonly key: number;
  value: number;
  readonly begin: number;
  end: number | undefined;
  isDone: boolean;
  readonly onDone: () => void;
  /** The highest commit index when the call started. A read must cover it. */
  readonly minIndex: number;
};

/**
 * Each client reads and writes registers through any node, one call at a time. It retries with the
 * same id, possibly on another node, until it times out and the outcome is unknown.
 */
export class RaftClients {
  readonly #context: RaftSimContext;
  readonly #network: RaftSimNetwork;
  readonly #nodes: readonly RaftSimNode[];
  readonly #history: Call[] = [];
  #count = 0;
  reads = 0;

  constructor(context: RaftSimContext, network: RaftSimNetwork, nodes: readonly RaftSimNode[]) {
    this.#context = context;
    this.#network = network;
    this.#nodes = nodes;
    for (let client = 0; client < context.swarm.clients; client += 1) this.#scheduleNextCall();
    if (context.swarm.noiseRate > 0) this.#scheduleNoise();
  }

  /** Starts one write and one read, and returns a check for their completion. */
  begin(): { readonly isComplete: () => boolean } {
    const calls = [this.#newCall("write"), this.#newCall("read")];
    for (const call of calls) this.#attempt(call, undefined);
    return { isComplete: () => calls.every(({ end }) => end !== undefined) };
  }

  /** Sends a read to a specific node. */
  readFrom(node: RaftSimNode): void {
    const call = this.#newCall("read");
    this.#attempt(call, node);
  }

  /** Checks that each register's history is linearizable. Returns the number of undecided ones. */
  checkHistory(): number {
    let undecided = 0;
    for (let key = 0; key < this.#context.swarm.keys; key += 1) {
      const verdict = checkRegister(this.#listOperations(key));
      if (verdict === "not_linearizable") {
        throw new Violation(`not linearizable: register ${key}\n${this.#describe(key)}`);
      }
      if (verdict === "undecided") undecided += 1;
    }
    return undecided;
  }

  #listOperations(key: number): readonly Operation[] {
    return this.#history
      .filter((call) => call.key === key && (call.kind === "write" || call.end !== undefined))
      .map(({ kind, value, begin, end }) => ({ kind, value, begin, end }));
  }

  #describe(key: number): string {
    const lines = this.#listOperations(key).map(
      ({ kind, value, begin, end }) =>
        `  ${begin.toFixed(1)} to ${end?.toFixed(1) ?? "?"}: ${kind} ${value}`,
    );
    return lines.join("\n");
  }

  #scheduleNextCall(): void {
    const { isFaulty, swarm, queue } = this.#context;
    const rest = isFaulty ? 0 : restTicks;
    queue.after(1 + rest + this.#context.below(swarm.maxThinkTicks), () => {
      const kind = this.#context.chance(0.5) ? "write" : "read";
      this.#attempt(
        this.#newCall(kind, () => this.#scheduleNextCall()),
        undefined,
      );
    });
  }

  /** Fills the logs of current and stale leaders with writes that need not commit. */
  #scheduleNoise(): void {
    const { swarm, queue, random } = this.#context;
    queue.after(-Math.log(1 - random.next()) / swarm.noiseRate, () => {
      if (!this.#context.isFaulty) return;
      const leader = this.#context.pick(this.#nodes.filter(({ isLeader }) => isLeader));
      this.#count += 1;
      const id = `noise-${this.#count}`;
      const data = encodeWrite(swarm.keys, this.#count);
      leader?.process?.propose(id, encodeProposal({ id, data }));
      this.#scheduleNoise();
    });
  }

  #newCall(kind: "write" | "read", onDone: () => void = () => undefined): Call {
    this.#count += 1;
    const call: Call = {
      kind,
      id: `call-${this.#count}`,
      key: this.#context.below(this.#context.swarm.keys),
      value: kind === "write" ? this.#count : 0,
      begin: this.#context.queue.now,
      end: undefined,
      isDone: false,
      onDone,
      minIndex: this.#context.checker.highestCommit,
    };
    this.#history.push(call);
    this.#context.trace.line(() => {
      const what = kind === "write" ? `write ${call.value} to` : "read";
      return `client: ${call.id}: ${what} register ${call.key}`;
    });
    return call;
  }

  /** Sends the call to one node and schedules a retry. */
  #attempt(call: Call, through: RaftSimNode | undefined): void {
    const { isFaulty, queue, swarm } = this.#context;
    if (call.isDone) return;
    // After healing, calls never time out: the liveness check waits for them.
    if (isFaulty && queue.now - call.begin >= swarm.callTimeoutTicks) {
      call.isDone = true;
      call.onDone();
      return;
    }
    const node = through ?? this.#pickNode();
    node?.whenRunning(() => {
      if (node.process === undefined || call.isDone) return;
      if (call.kind === "write") this.#write(call, node, node.process);
      else this.#read(call, node, node.process);
    });
    // Retry on the same node or a random one.
    const next = this.#context.chance(0.5) ? node : undefined;
    const rest = isFaulty ? 0 : restTicks;
    queue.after(1 + swarm.retryTicks + rest, () => this.#attempt(call, next));
  }

  #pickNode(): RaftSimNode | undefined {
    const targetsLeader = this.#context.chance(this.#context.swarm.directToLeaderRate);
    const leaders = targetsLeader ? this.#nodes.filter(({ isLeader }) => isLeader) : [];
    return (
      this.#context.pick(leaders) ?? this.#context.pick(this.#nodes.filter(({ isUp }) => isUp))
    );
  }

  #write(call: Call, node: RaftSimNode, process: RaftProcess): void {
    const { id, key, value } = call;
    const data = encodeProposal({ id, data: encodeWrite(key, value) });
    process.whenApplied(id, (index) => {
      if (call.isDone) return;
      this.#context.checker.acknowledge(node.id, id, index);
      this.#finish(call, node);
    });
    this.#atLeader(node, process, `proposal ${id}`, (_, leader) => leader.propose(id, data));
  }

  #read(call: Call, node: RaftSimNode, process: RaftProcess): void {
    const { checker, bug } = this.#context;
    if (bug?.driver === "reads_local_state") {
      this.#completeRead(call, node, process);
      return;
    }
    this.#atLeader(node, process, `read ${call.id}`, (leaderNode, leader) =>
      leader.readIndex((index) => {
        const minIndex = call.minIndex;
        checker.checkRead(leaderNode.id, { index, minIndex });
        const respond = () => {
          if (node.process !== process) return;
          process.whenIndexApplied(index, () => this.#completeRead(call, node, process));
        };
        if (leaderNode === node) respond();
        else {
          const label = () => `index ${index} for ${call.id}`;
          this.#network.send(leaderNode, node, { deliver: respond, label });
        }
      }),
    );
  }

  #completeRead(call: Call, node: RaftSimNode, process: RaftProcess): void {
    if (call.isDone) return;
    this.reads += 1;
    call.value = process.registers.valueOf(call.key);
    this.#finish(call, node);
  }

  /** Runs `act` on the leader known to this node, locally or through a message. */
  #atLeader(
    node: RaftSimNode,
    process: RaftProcess,
    what: string,
    act: (node: RaftSimNode, process: RaftProcess) => void,
  ): void {
    const { leader } = process.raft;
    if (leader === undefined) return;
    if (leader === node.id) {
      act(node, process);
      return;
    }
    const target = this.#nodes.find(({ id }) => id === leader);
    if (target === undefined) return;
    const deliver = () => {
      if (target.process !== undefined) act(target, target.process);
    };
    this.#network.send(node, target, { deliver, label: () => what });
  }

  #finish(call: Call, node: RaftSimNode): void {
    call.isDone = true;
    call.end = this.#context.queue.now;
    this.#context.trace.line(() => {
      const result = call.kind === "read" ? `reads ${call.value}` : "is written";
      return `client: ${call.id}: ${result}, via ${node.id}`;
    });
    call.onDone();
  }
}
