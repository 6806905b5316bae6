import {
  ChangeQueue,
  ChangeSubmitter,
  decodeQueue,
  emptyQueue,
} from "../../../src/features/offline-queue/index.ts";
import { Cell, type NodeId, nodeId, silentLogger, whenCell } from "../../../src/lib/index.ts";
import { systemClock, systemRandom } from "../../../src/lib/io/system.ts";
import {
  type ClusterStore,
  type Command,
  noObservations,
  type Outcome,
} from "../../../src/model/state/index.ts";
import { createSubmit } from "../../../src/node/consensus/submit.ts";
import type { RaftRunner } from "../../../src/raft/index.ts";
import { createStore } from "../../builders.ts";
import { MemoryRaftNetwork, soon, startNode } from "../../raft/runners.ts";

/** A node with real Raft, the real state machine and an offline queue. */
export type RaftClusterNode = {
  readonly id: NodeId;
  readonly runner: RaftRunner;
  readonly store: ClusterStore;
  readonly changeSubmitter: ChangeSubmitter;
  readonly queue: ChangeQueue;
  /** The content of the queue file after each write. */
  readonly disk: readonly Uint8Array[];
};

/** Starts a submitter from the stored bytes of a queue, as after a restart. */
export function startSubmitter(
  { runner, store }: Pick<RaftClusterNode, "runner" | "store">,
  from?: Uint8Array,
): Pick<RaftClusterNode, "changeSubmitter" | "queue" | "disk"> {
  const disk: Uint8Array[] = [];
  const stored = from === undefined ? emptyQueue : decodeQueue(from);
  if (stored === undefined) throw new Error("the stored changes are readable");
  const queue = new ChangeQueue(stored, (bytes) => disk.push(bytes));
  const changeSubmitter = new ChangeSubmitter({
    queue,
    state: store.state,
    log: runner.status,
    submit: createSubmit({
      self: nodeId("n1"),
      ...{ store, log: runner, observations: new Cell(noObservations) },
      ...{ now: Date.now, tokenNow: Date.now },
    }),
    clock: systemClock,
    random: systemRandom,
    logger: silentLogger,
  });
  return { changeSubmitter, queue, disk };
}

/** Three voters in memory. */
export class RaftCluster implements AsyncDisposable {
  readonly network = new MemoryRaftNetwork();
  readonly nodes: RaftClusterNode[] = [];

  static async start(): Promise<RaftCluster> {
    const cluster = new RaftCluster();
    for (const name of ["a", "b", "c"]) {
      const store = createStore();
      const options = { stateMachine: store, bootstrap: name === "a", proposalTimeoutMs: 1_000 };
      const { id, runner } = await startNode(cluster.network, name, options);
      cluster.nodes.push({ id, runner, store, ...startSubmitter({ runner, store }) });
    }
    const voters = cluster.nodes.map(({ id }) => id);
    const [first] = cluster.nodes;
    await first?.runner.barrier(soon());
    await first?.runner.changeConfiguration({ voters, learners: [] }, soon());
    for (const { runner } of cluster.nodes) {
      const isMember = (status: { readonly voters: readonly NodeId[] }) =>
        status.voters.length === voters.length;
      await whenCell(runner.status, isMember, soon());
    }
    return cluster;
  }

  leader(): RaftClusterNode {
    const found = this.nodes.find(({ runner, id }) => runner.status.get().leader === id);
    if (found === undefined) throw new Error("there is no leader");
    return found;
  }

  /** Any other node. */
  other(than: RaftClusterNode): RaftClusterNode {
    const found = this.nodes.find((node) => node !== than);
    if (found === undefined) throw new Error("there are others");
    return found;
  }

  /** Any node but the leader. */
  follower(): RaftClusterNode {
    return this.other(this.leader());
  }

  /** Takes all other nodes down. */
  cutOthers(node: RaftClusterNode): void {
    for (const { id } of this.nodes) if (id !== node.id) this.network.down.add(id);
  }

  /** Partitions one node, and waits until it has noticed the loss of quorum. */
  async isolate(node: RaftClusterNode): Promise<void> {
    this.network.down.add(node.id);
    await whenCell(node.runner.status, ({ hasQuorum }) => !hasQuorum, soon());
  }

  async heal(node: RaftClusterNode): Promise<void> {
    this.network.down.clear();
    await whenCell(node.runner.status, ({ hasQuorum }) => hasQuorum, soon());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { changeSubmitter, runner } of this.nodes) {
      await changeSubmitter[Symbol.asyncDispose]();
      await runner[Symbol.asyncDispose]();
    }
  }
}

export async function submit(node: RaftClusterNode, command: Command): Promise<Outcome> {
  return await node.store.submit(node.runner, command, soon());
}

/** Waits until every remaining change is refused or blocked. */
export async function settled({ queue }: Pick<RaftClusterNode, "queue">): Promise<void> {
  await whenCell(queue.changes, () => queue.next() === undefined, soon());
}
