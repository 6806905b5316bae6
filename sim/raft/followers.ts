// Simulates log followers, which pull committed entries from random nodes.

import { assertNever } from "../../src/lib/index.ts";
import { Violation } from "./checker.ts";
import type { RaftSimContext } from "./context.ts";
import type { RaftSimNetwork } from "./network.ts";
import type { RaftSimNode } from "./node.ts";

/**
 * Batches are small during faults, so that faults hit followers mid-way. They are larger after
 * healing, because these followers poll once per election timeout where real ones stream.
 */
const maxFeedBytes = { faulty: 400, healed: 16_000 };

/**
 * Polls on behalf of nodes that no leader replicates to: those outside the configuration, and those
 * removed without notice.
 */
export class Followers {
  readonly #context: RaftSimContext;
  readonly #network: RaftSimNetwork;
  readonly #nodes: readonly RaftSimNode[];

  constructor(context: RaftSimContext, network: RaftSimNetwork, nodes: readonly RaftSimNode[]) {
    this.#context = context;
    this.#network = network;
    this.#nodes = nodes;
    for (const node of nodes) this.#schedulePoll(node);
  }

  #schedulePoll(node: RaftSimNode): void {
    const { electionTicks } = this.#context.swarm.timing;
    this.#context.queue.after(electionTicks / 2 + this.#context.below(electionTicks), () => {
      this.#poll(node);
      this.#schedulePoll(node);
    });
  }

  #poll(node: RaftSimNode): void {
    const { process } = node;
    if (process === undefined || !node.isRunning) return;
    const { raft } = process;
    const needsSource = !raft.isMember || (raft.leader === undefined && this.#context.chance(0.3));
    if (raft.role === "leader" || !needsSource) return;
    const source = this.#context.pick(this.#nodes.filter((other) => other !== node));
    if (source === undefined) return;
    const index = raft.commitIndex;
    const after = { index, term: raft.termAt(index) ?? 0 };
    const label = () => `feed after ${index}.${after.term}`;
    const deliver = () => this.#feed(source, node, after);
    this.#network.send(node, source, { deliver, label });
  }

  #feed(
    source: RaftSimNode,
    to: RaftSimNode,
    after: { readonly index: number; readonly term: number },
  ): void {
    const process = source.process;
    if (process === undefined) return;
    const { raft } = process;
    const { term, leaderHint: leader, commitIndex } = raft;
    const maxBytes = this.#context.isFaulty ? maxFeedBytes.faulty : maxFeedBytes.healed;
    const read = raft.readCommitted({ after, maxBytes });
    switch (read.kind) {
      case "diverged":
        throw new Violation(`${source.id} and ${to.id} committed different entries ${after.index}`);
      case "behind":
        return;
      case "compacted":
        process.loadSnapshot((snapshot) =>
          this.#send(source, to, `snapshot ${snapshot.meta.index}`, (receiver) =>
            receiver.acceptSnapshot({ ...snapshot, term }),
          ),
        );
        return;
      case "entries": {
        const { entries } = read;
        const batch = { term, leader, previous: after, entries, commitIndex };
        this.#send(source, to, `${entries.length} entries after ${after.index}`, (receiver) =>
          receiver.acceptCommitted(batch),
        );
        return;
      }
      default:
        assertNever(read);
    }
  }

  #send(
    source: RaftSimNode,
    to: RaftSimNode,
    what: string,
    accept: (raft: NonNullable<RaftSimNode["process"]>["raft"]) => string,
  ): void {
    const deliver = () => {
      const { process } = to;
      if (process === undefined) return;
      const result = accept(process.raft);
      this.#context.trace.line(() => `${to.id} received a feed: ${result}`);
      if (result === "diverged") throw new Violation(`${to.id} diverged from ${source.id}`);
      process.drain();
    };
    this.#network.send(source, to, { deliver, label: () => `feeds ${what}` });
  }
}
