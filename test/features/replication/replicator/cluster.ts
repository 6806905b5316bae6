// Three replicators on memory pools and the real state machine. A test plays the leader and the tasks.

import type { Test } from "tap";
import {
  type Replicator,
  startReplicator,
} from "../../../../src/features/replication/replicator/replicator.ts";
import {
  type Abortable,
  assert,
  Cell,
  type NodeId,
  silentLogger,
  whenCell,
} from "../../../../src/lib/index.ts";
import { defaultReplication } from "../../../../src/model/spec/storage/protection-spec.ts";
import { apply } from "../../../../src/model/state/fsm/apply.ts";
import type {
  ClusterState,
  Command,
  Member,
  Observations,
} from "../../../../src/model/state/index.ts";
import {
  type GroupChange,
  updateGroup,
} from "../../../../src/model/state/replication/group-commands.ts";
import type { OperationRequest } from "../../../../src/model/state/replication/volume-group.ts";
import { VirtualClock } from "../../../agent/virtual-clock.ts";
import { trustClock } from "../../../trusted-clock.ts";
import { MemoryPoolStore } from "../memory-pool.ts";
import { database, n1, n2, n3, PlannedCluster, writer } from "../planner/planned-cluster.ts";

export const options: { signal: AbortSignal } = { signal: new AbortController().signal };

export async function hang(limit: Abortable): Promise<void> {
  await whenCell(new Cell(false), Boolean, limit);
}

export class TestNode {
  readonly id: NodeId;
  readonly store: MemoryPoolStore;
  readonly state: Cell<ClusterState>;
  readonly hasWriters = new Cell(false);
  isIncomplete = false;
  enforcesLease = false;
  isConnected = true;
  fullCopies = 0;
  replicator: Replicator;
  readonly #cluster: TestCluster;

  constructor(cluster: TestCluster, id: NodeId) {
    this.id = id;
    this.#cluster = cluster;
    this.store = new MemoryPoolStore(id);
    this.state = new Cell(cluster.state);
    this.replicator = startReplicator(this.deps);
  }

  get pool() {
    const [pool] = this.store.pools.values();
    assert(pool, "the node has a pool");
    return pool;
  }

  get status() {
    return this.replicator.report.get()?.pools[0];
  }

  /** The writes in the newest snapshot. */
  get copied() {
    return this.pool.read("data", this.pool.snapshots().at(-1));
  }

  held(hold: "manual" | "diverged") {
    return this.pool
      .snapshots()
      .filter((each) => each.hold === hold)
      .map((each) => this.pool.read("data", each));
  }

  async access() {
    return (await this.replicator.accessVolume("data", options)).kind;
  }

  failOn(failing: string): void {
    this.store.beforeChange = (method) => {
      if (method === failing) throw new Error("I/O error");
    };
  }

  reconnect(): void {
    this.isConnected = true;
    this.state.set(this.#cluster.state);
  }

  async restart(state?: ClusterState): Promise<void> {
    await this.replicator[Symbol.asyncDispose]();
    if (state) this.state.set(state);
    this.replicator = startReplicator(this.deps);
  }

  #reach(id: NodeId): TestNode {
    const node = this.#cluster.nodes.find((each) => each.id === id);
    if (!this.isConnected || !node?.isConnected) throw new Error("unreachable");
    return node;
  }

  get deps(): Parameters<typeof startReplicator>[0] {
    const { id: self, state, store } = this;
    return {
      self,
      state,
      store,
      observations: this.#cluster.observations,
      clock: this.#cluster.clock,
      expiryClock: trustClock(this.#cluster.clock),
      logger: silentLogger,
      barrier: async () => this.#reach(self),
      submit: async (command) => {
        this.#reach(self);
        this.#cluster.beforeSubmit(command);
        return this.#cluster.commit(command);
      },
      host: {
        changes: [this.hasWriters],
        hasWriters: async () => this.hasWriters.get(),
        findPlainVolume: async (name) => (store.directories.has(name) ? name : undefined),
        preparePlainVolume: async (_name, sizeBytes) => store.requireSpace(sizeBytes),
        fillPlainVolume: async (name) =>
          void store.directories.set(name, [...(this.pool.read(name) ?? [])]),
        isIncomplete: async () => this.isIncomplete,
        releaseVolumes: async () => undefined,
        enforcesLease: () => this.enforcesLease,
      },
      peers: {
        prepare: async (to, ...call) => this.#reach(to).replicator.standby.prepare(self, ...call),
        transfer: async (to, request, ...call) => {
          const node = this.#reach(to);
          if (request.base === undefined) node.fullCopies += 1;
          await node.replicator.standby.transfer(self, request, ...call);
        },
      },
    };
  }
}

export class TestCluster {
  readonly clock = new VirtualClock();
  readonly observations = new Cell<Observations>(new PlannedCluster().observations);
  readonly nodes: readonly [TestNode, TestNode, TestNode];
  state: ClusterState;
  beforeSubmit: (command: Command) => void = () => undefined;
  readonly #volumes: readonly string[];

  /** The first node has the plain volume `data`, with the write "a". */
  constructor(t: Test, volumes = ["data"]) {
    this.#volumes = volumes;
    this.state = new PlannedCluster(database({}, volumes)).state;
    this.nodes = [new TestNode(this, n1), new TestNode(this, n2), new TestNode(this, n3)];
    this.nodes[0].store.directories.set("data", ["a"]);
    const claims = volumes.map((name) => ({ name, hasData: true }));
    this.require({ kind: "claim_storage", taskId: writer.id, claims });
    t.teardown(() => Promise.all(this.nodes.map((each) => each.replicator[Symbol.asyncDispose]())));
  }

  get group() {
    const [group] = this.state.volumeGroups?.values() ?? [];
    assert(group, "there is a group");
    return group;
  }

  commit(command: Command) {
    const { state, outcome } = apply(this.state, this.state.index + 1, command);
    this.setState(state);
    return outcome;
  }

  setStatus(node: NodeId, status: Member["status"]): void {
    const { members, reports } = this.observations.get();
    this.observations.set({ reports, members: new Map(members).set(node, { status, sinceMs: 0 }) });
  }

  setState(state: ClusterState): void {
    this.state = state;
    for (const node of this.nodes) if (node.isConnected) node.state.set(state);
  }

  require(command: Command): void {
    const outcome = this.commit(command);
    assert(outcome.kind === "accepted", JSON.stringify(outcome));
  }

  /** No time passes, so whatever follows was woken by events. */
  async change(change: GroupChange): Promise<void> {
    this.require(updateGroup(this.group, change));
    await this.clock.advance(0);
  }

  begin(request: OperationRequest): Promise<void> {
    return this.change({ kind: "begin", request });
  }

  async convert(): Promise<void> {
    const policy = { ...defaultReplication, copies: { ...defaultReplication.copies, count: 2 } };
    this.require({
      kind: "create_volume_group",
      namespace: "shop",
      volumes: this.#volumes,
      policy,
      primary: n1,
    });
    await this.clock.advance(0);
  }

  async setStandbys(standbys: readonly NodeId[]): Promise<void> {
    await this.change({ kind: "configure", policy: this.group.policy, standbys });
    await this.clock.advance(2_000);
  }

  /** Writes on the primary, and lets a cycle pass. */
  async write(value: string): Promise<void> {
    this.nodes.find(({ id }) => id === this.group.primary)?.pool.write("data", value);
    await this.clock.advance(5_000);
  }

  async failOver(node: NodeId, acceptsLoss?: true): Promise<void> {
    await this.begin({ kind: "failover", candidates: [node], ...(acceptsLoss && { acceptsLoss }) });
    const operation = this.group.operation?.id ?? 0;
    if (this.group.operation?.phase === "fencing") await this.change({ kind: "fenced", operation });
    const snapshot = this.group.operation?.offers?.[0]?.snapshot;
    assert(snapshot, "the candidate offers a snapshot");
    await this.change({ kind: "promote", operation, node, snapshot });
  }
}

export async function protectedCluster(t: Test, standbys = [n2], volumes = ["data"]) {
  const cluster = new TestCluster(t, volumes);
  await cluster.convert();
  await cluster.setStandbys(standbys);
  const [a, b, c] = cluster.nodes;
  return { cluster, clock: cluster.clock, id: cluster.group.id, a, b, c };
}
