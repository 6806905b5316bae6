// Replaces a real daemon's gossip with simulated nodes.

import { generateKeyPair } from "@libp2p/crypto/keys";
import { peerIdFromPrivateKey } from "@libp2p/peer-id";
import { parseManifest } from "../../../src/compose/parse-manifest.ts";
import type { Gossip, GossipOptions, KnownMember, StateRecord } from "../../../src/gossip/index.ts";
import {
  Cell,
  type NodeId,
  nodeId,
  randomBelow,
  seededRandom,
  whenCell,
} from "../../../src/lib/index.ts";
import { diffMaps, editMap, withEntry } from "../../../src/lib/persistent-map.ts";
import type { NodeWarning } from "../../../src/model/reasons/schemas.ts";
import {
  type ClusterStore,
  type Command,
  type CommandLog,
  type Task,
  tasksByNode,
} from "../../../src/model/state/index.ts";
import { createMemoryNetwork, type PeerNetwork } from "../../../src/transport/index.ts";
import { SimulatedNode } from "./simulated-node.ts";

export type SimulatedClusterSize = {
  readonly nodes: number;
  readonly tasks: number;
  readonly services: number;
};

export type Population = {
  readonly size: SimulatedClusterSize;
  /** The host in the addresses of the simulated nodes. Nothing listens there. */
  readonly peerAddress: string;
  /** Whether tasks listen on a port, services have a host name, and service discovery is on. */
  readonly isServing: boolean;
};

/** Identifies a restart in the watch stream. */
export type Restart = { readonly taskId: string; readonly restarts: number; readonly atMs: number };

const { signal } = new AbortController();
const servicesPerNamespace = 10;

export class SimulatedGossip implements Gossip {
  readonly members = new Cell<ReadonlyMap<NodeId, KnownMember>>(new Map());
  readonly records = new Cell<ReadonlyMap<NodeId, StateRecord>>(new Map());
  readonly #self: NodeId;
  readonly #store: ClusterStore;
  readonly #log: CommandLog;
  /** The daemon's end of a separate network for each simulated node. */
  readonly #links = new Map<NodeId, PeerNetwork>();
  readonly #nodes = new Map<NodeId, SimulatedNode>();
  readonly #random = seededRandom(1);
  #turn = 0;
  readonly #draft = editMap(this.records.get());
  #isBatching = false;
  #reconciled: ReturnType<typeof tasksByNode> = new Map();

  constructor(
    { network }: GossipOptions,
    { store, log }: { readonly store: ClusterStore; readonly log: CommandLog },
  ) {
    this.#self = network.self;
    this.#store = store;
    this.#log = log;
    this.#admit(this.#self);
    // Route all peer RPCs to the simulated nodes.
    const unlinked = createMemoryNetwork().join(this.#self);
    const linkTo = (node: NodeId) => this.#links.get(node) ?? unlinked;
    network.openStream = (to, ...rest) => linkTo(to).openStream(to, ...rest);
    network.request = (to, ...rest) => linkTo(to).request(to, ...rest);
    store.state.subscribe(() => setImmediate(() => this.#reconcile()));
  }

  publish(body: Uint8Array): void {
    this.#deliver(this.#self, body);
  }

  unreached(): readonly never[] {
    return [];
  }

  warnings(): readonly NodeWarning[] {
    return [];
  }

  async leave(): Promise<void> {}

  async [Symbol.asyncDispose](): Promise<void> {}

  /** Resolves when all nodes are members and all tasks are placed. */
  async populate({ size, peerAddress, isServing }: Population): Promise<void> {
    const { nodes, tasks, services } = size;
    const { state } = this.#store;
    await whenCell(state, ({ nodes }) => nodes.size > 0, { signal });
    const nowMs = Date.now();
    const token = { id: "simulated", role: "node", secretHash: "0".repeat(64) } as const;
    await this.#submit({
      kind: "put_token",
      token: { ...token, createdAtMs: nowMs, expiresAtMs: nowMs + 3_600_000 },
    });
    const joins = Array.from({ length: nodes }, async (_, i) => {
      const id = nodeId(peerIdFromPrivateKey(await generateKeyPair("Ed25519")).toString());
      const name = `m${String(i + 1).padStart(3, "0")}`;
      const hub = createMemoryNetwork();
      this.#links.set(id, hub.join(this.#self));
      const simulated = new SimulatedNode(name, hub.join(id), { isServing });
      this.#nodes.set(id, simulated);
      this.#admit(id);
      this.#deliver(id, simulated.report(state.get()));
      const details = { address: `${peerAddress}:${20_000 + i}`, labels: { simulated: "yes" } };
      const node = { id, name, ...details, eligibility: "active", admittedAtMs: nowMs } as const;
      await this.#submit({ kind: "admit_node", node, tokenId: token.id, nowMs });
    });
    await Promise.all(joins);
    for (const specs of createNamespaces(services, tasks / services, isServing)) {
      await this.#submit({ kind: "put_services", specs, nowMs });
    }
    await this.awaitTasks(tasks);
  }

  /** Resolves when this many tasks are placed and reported as running. */
  async awaitTasks(count: number): Promise<void> {
    await whenCell(this.#store.state, ({ tasks }) => tasks.size >= count, { signal });
    this.#reconcile();
  }

  /** Delivers all reports of `action` at once, like an anti-entropy exchange. */
  batch(action: () => void): void {
    this.#isBatching = true;
    action();
    this.#isBatching = false;
    this.records.set(this.#draft.finish());
  }

  /** Sends the next node's periodic report, with no task changes. */
  reportNext(): void {
    this.#turn += 1;
    const simulated = [...this.#nodes.values()][this.#turn % this.#nodes.size];
    if (simulated !== undefined)
      this.#deliver(simulated.id, simulated.report(this.#store.state.get()));
  }

  /** Restarts a random container, which changes the observed state. */
  restartOne(): Restart {
    const state = this.#store.state.get();
    const { id, nodeId: on } = this.#anyTask();
    const simulated = this.#nodes.get(on);
    if (simulated === undefined) throw new Error(`${id} is not on a simulated node.`);
    const restarts = simulated.restart(state, id);
    const body = simulated.report(state);
    const atMs = Date.now();
    this.#deliver(on, body);
    return { taskId: id, restarts, atMs };
  }

  /** Stops a random task, which the scheduler replaces. This changes the desired state. */
  async replaceOne(): Promise<void> {
    const stop = [{ id: this.#anyTask().id, reason: "Stopped by the benchmark." }];
    const nothing = { basedOn: {}, create: [], forget: [], rollouts: [] };
    await this.#submit({ kind: "update_tasks", ...nothing, stop });
  }

  /** Commits an entry that is no command, and returns the index of the latest state digest. */
  async padLog(bytes: number): Promise<number> {
    await this.#log.propose(new Uint8Array(bytes), { signal });
    return this.#store.digest?.index ?? 0;
  }

  #anyTask(): Task {
    const candidates = [...this.#store.state.get().tasks.values()].filter(shouldRun);
    const task = candidates[randomBelow(this.#random, candidates.length)];
    if (task === undefined) throw new Error("No task runs.");
    return task;
  }

  #reconcile(): void {
    const state = this.#store.state.get();
    const changes = diffMaps(this.#reconciled, tasksByNode(state));
    this.#reconciled = tasksByNode(state);
    this.batch(() => {
      for (const { key: id, after: tasks = [] } of changes) {
        const simulated = this.#nodes.get(id);
        if (simulated?.run(state, tasks.filter(shouldRun)))
          this.#deliver(id, simulated.report(state));
      }
    });
  }

  #admit(id: NodeId): void {
    const member = { status: "alive", sinceMs: Date.now(), incarnation: 1 } as const;
    this.members.set(withEntry(this.members.get(), id, member));
  }

  #deliver(owner: NodeId, body: Uint8Array): void {
    const version = (this.records.get().get(owner)?.version ?? 0) + 1;
    const record = { owner, epoch: 1, version, body, signature: new Uint8Array() };
    this.#draft.set(owner, record);
    if (!this.#isBatching) this.records.set(this.#draft.finish());
  }

  async #submit(command: Command): Promise<void> {
    const outcome = await this.#store.submit(this.#log, command, { signal, atMs: Date.now() });
    if (outcome.kind === "rejected") throw new Error(`${command.kind}: ${outcome.message}`);
  }
}

function shouldRun({ desired }: Task): boolean {
  return desired === "running";
}

function createNamespaces(count: number, replicas: number, isServing: boolean) {
  const service = (i: number) => ({
    ...(isServing && { "x-ingress": [{ host: `h${i}.localhost`, port: 80, tls: "off" }] }),
    image: "registry.example/shop/web:12.3.1",
    environment: { DATABASE_URL: "postgres://db/shop" },
    deploy: {
      replicas,
      placement: { constraints: ["node.labels.simulated == yes"] },
      resources: { reservations: { cpus: "0.1", memory: "64M" } },
    },
  });
  const numbers = Array.from({ length: count }, (_, i) => i);
  const groups = Map.groupBy(numbers, (i) => Math.floor(i / servicesPerNamespace));
  return [...groups].map(([group, own]) => {
    const services = Object.fromEntries(own.map((i) => [`service${i}`, service(i)]));
    const text = JSON.stringify({ name: `team${group}`, services });
    const parsed = parseManifest({ files: [{ name: "simulated", text }], environment: {} });
    if (parsed.kind === "invalid") throw new Error(JSON.stringify(parsed.problems));
    return parsed.manifest.services;
  });
}
