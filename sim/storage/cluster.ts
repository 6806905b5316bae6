// The hosts of the storage simulation, with simplified models of Raft and gossip.

import { join } from "node:path";
import type { ContainerRequest } from "../../src/agent/runtime/index.ts";
import type { DataNodes } from "../../src/features/backups/release-data/save-steps.ts";
import {
  type Abortable,
  assert,
  CodedError,
  type NodeId,
  nodeId,
  type TaskId,
} from "../../src/lib/index.ts";
import { encodeCommand } from "../../src/model/state/fsm/command-codec.ts";
import {
  type AppliedEntry,
  type ClusterState,
  ClusterStore,
  type Command,
  decodeReport,
  type Member,
  maxClusterVersion,
  type NodeReport,
  type Task,
} from "../../src/model/state/index.ts";
import type { WatchdogClient } from "../../src/node/fencing/watchdog.ts";
import { createMemoryNetwork, type MemoryNetwork } from "../../src/transport/index.ts";
import type { SimProcess } from "../gossip/process.ts";
import type { StorageContext } from "./context.ts";
import { type ReplicationParts, StorageDaemon } from "./daemon.ts";
import { type Directory, Disk } from "./disk.ts";
import { type EngineObserver, StorageEngine } from "./engine.ts";

const suspectAfterMs = 1_500;
const failedAfterMs = 4_000;
const noQuorumAfterMs = 3_000;

/** A host. It keeps its name and disk when it rejoins, but gets a new node id. */
export type StorageHost = {
  readonly name: string;
  readonly engine: StorageEngine;
  id: NodeId;
  daemon?: StorageDaemon | undefined;
  /** The state of the last daemon. */
  store?: ClusterStore | undefined;
  /** Every report that it has published, oldest first. */
  reports: NodeReport[];
  isPartitioned: boolean;
  /** Its last daemon has left the gossip, as on SIGTERM. */
  hasLeft?: boolean;
  /** When it last became reachable or unreachable. */
  changedAtMs: number;
};

export function isReachable({ daemon, isPartitioned }: StorageHost): boolean {
  return daemon !== undefined && !isPartitioned;
}

export type ClusterObserver = EngineObserver & {
  onPrestart(host: StorageHost, request: ContainerRequest): Disposable;
  /** `isFromOperator` is set for commands sent through the API. */
  onCommitted(
    command: Command,
    origin: { readonly isFromOperator: boolean; readonly before: ClusterState },
  ): void;
  /** Lets daemons run fences without a replicator. */
  watchdogFor?(host: StorageHost): WatchdogClient;
  /** Lets daemons run a replicator, and fences. */
  replicationFor?(host: StorageHost, process: SimProcess): ReplicationParts;
  /** Lets releases take restore points. */
  dataNodesFor?(process: SimProcess): DataNodes;
};

/**
 * The log is always correct and has a quorum outside of partitions, but proposals, entries and
 * reports reach each node with a different delay.
 */
export class StorageCluster {
  readonly hosts: readonly StorageHost[];
  /** All tasks, including those removed from the state. */
  readonly tasks = new Map<TaskId, Task>();
  /** If set, the log needs two reachable nodes, and gossip is lost with the last daemon. */
  needsMajority = false;
  readonly #context: StorageContext;
  readonly #observer: ClusterObserver;
  readonly #directory: string;
  readonly #network: MemoryNetwork;
  #term = 0;
  readonly #clock;
  #store = new ClusterStore();
  #log: Uint8Array[] = [];
  #acceptedIndex = 0;

  constructor(context: StorageContext, observer: ClusterObserver, directory: string) {
    this.#context = context;
    this.#observer = observer;
    this.#directory = directory;
    this.#clock = context.newProcess(nodeId("network")).clock;
    this.#network = createMemoryNetwork({ clock: this.#clock, delayMs: () => 5 });
    const fileServer = new Disk(context, "nfs");
    this.hosts = ["n1", "n2", "n3"].map((name) => {
      const engine = new StorageEngine(context, { host: name, fileServer, observer });
      return { name, engine, id: nodeId(name), reports: [], isPartitioned: false, changedAtMs: 0 };
    });
  }

  /** The committed state, which no node may have yet. */
  get state(): ClusterState {
    return this.#store.state.get();
  }

  get wallMs(): number {
    return this.#clock.now();
  }

  get members(): readonly StorageHost[] {
    return this.hosts.filter(({ id }) => this.state.nodes.has(id));
  }

  get directories(): readonly Directory[] {
    return this.hosts.flatMap(({ engine }) => engine.disk.directories);
  }

  get leader(): StorageDaemon | undefined {
    return this.hosts.find(({ daemon }) => daemon?.isLeader.get())?.daemon;
  }

  get #hasMajority(): boolean {
    return !this.needsMajority || this.hosts.filter(isReachable).length > this.hosts.length / 2;
  }

  /** Forms a new cluster of all hosts. Only their volumes and paths remain of an earlier one. */
  bootstrap(clusterVersion = maxClusterVersion): void {
    for (const host of this.hosts) this.stop(host, { losesPower: true });
    this.#log = [];
    this.#store = new ClusterStore();
    this.#store.setObservers({
      applied: (entry) => this.#onAccepted(entry),
      restored: () => undefined,
      snapshotTaken: () => undefined,
    });
    const [first, ...others] = this.hosts;
    assert(first !== undefined, "a cluster has a host");
    const clusterId = `sim${this.#context.serial()}`;
    this.commit({
      kind: "bootstrap",
      clusterId,
      node: this.#reinstall(first),
      rules: clusterVersion,
    });
    const times = { createdAtMs: 0, expiresAtMs: Number.MAX_SAFE_INTEGER };
    this.commit({
      kind: "put_token",
      token: { id: "t", role: "node", secretHash: "0".repeat(64), ...times },
    });
    this.start(first);
    for (const host of others) this.join(host);
  }

  join(host: StorageHost): void {
    this.commit({
      kind: "admit_node",
      node: this.#reinstall(host),
      tokenId: "t",
      nowMs: this.wallMs,
    });
    this.start(host);
  }

  /** Commits an operator's command at once. Returns whether it was accepted. */
  commit(command: Command): boolean {
    return this.#append(encodeCommand(command)) === this.#acceptedIndex;
  }

  start(host: StorageHost): void {
    if (host.daemon !== undefined || !this.state.nodes.has(host.id)) return;
    const store = host.store ?? this.#store;
    const process = this.#context.newProcess(host.id);
    const daemon = new StorageDaemon(this.#context, {
      process,
      engine: host.engine,
      network: this.#network.join(host.id),
      dataDirectory: join(this.#directory, host.id),
      snapshot: { bytes: store.snapshot(), index: store.state.get().index },
      propose: (data, options) => this.#propose(host, process, data, options),
      publish: (bytes) => process.isUp && this.#publish(host, bytes),
      replication: this.#observer.replicationFor?.(host, process),
      watchdog: this.#observer.watchdogFor?.(host),
      dataNodes: this.#observer.dataNodesFor?.(process),
      onPrestart: (request) => this.#observer.onPrestart(host, request),
    });
    this.#change(host, "STARTS", { daemon, store: daemon.store, hasLeft: false });
  }

  stop(host: StorageHost, { losesPower }: { readonly losesPower: boolean }): void {
    host.daemon?.crash();
    if (losesPower) host.engine.backend.reboot();
    this.#change(host, losesPower ? "LOSES POWER" : "CRASHES", { daemon: undefined });
    if (this.needsMajority && this.hosts.every(({ daemon }) => daemon === undefined))
      for (const other of this.hosts) Object.assign(other, { reports: [], hasLeft: false });
  }

  /** Stops a daemon as SIGTERM does. Its containers keep running. */
  terminate(host: StorageHost): void {
    host.hasLeft = isReachable(host);
    this.stop(host, { losesPower: false });
  }

  partition(host: StorageHost, isPartitioned: boolean): void {
    if (host.isPartitioned === isPartitioned) return;
    this.#change(host, isPartitioned ? "is PARTITIONED" : "is RECONNECTED", { isPartitioned });
  }

  /** Detects failures and elects a leader. */
  tick(): void {
    for (const host of this.hosts) {
      this.#updateMembers(host);
      host.daemon?.setQuorum(this.#hasMajority && !host.isPartitioned);
    }
    if (this.leader === undefined && this.#hasMajority) this.#elect();
    for (const { daemon, isPartitioned } of this.hosts) {
      if (daemon === undefined || isPartitioned || daemon.log.get().term === this.#term) continue;
      const leader = this.leader?.parts.self;
      daemon.log.set({
        ...daemon.log.get(),
        leader,
        term: this.#term,
        voters: [daemon.parts.self],
      });
    }
  }

  #elect(): void {
    const daemon = this.#context.pick(this.hosts.filter(isReachable))?.daemon;
    if (daemon === undefined) return;
    this.#catchUp(daemon, this.#log.length);
    this.#term += 1;
    daemon.isLeader.set(true);
  }

  #reinstall(host: StorageHost) {
    const { name, engine } = host;
    for (const { id } of engine.backend.containers) engine.backend.remove(id);
    const id = nodeId(`${name}x${this.#context.serial()}`);
    Object.assign(host, { id, store: undefined, reports: [], isPartitioned: false });
    return {
      id,
      name,
      address: `${name}:7946`,
      labels: {},
      eligibility: "active",
      admittedAtMs: this.wallMs,
    } as const;
  }

  #change(host: StorageHost, event: string, change: Partial<StorageHost>): void {
    this.#context.trace.line(() => `${host.name} ${event}`);
    const wasReachable = isReachable(host);
    Object.assign(host, change);
    if (wasReachable !== isReachable(host)) host.changedAtMs = this.#context.now;
    this.#replicate(host);
    for (const other of this.hosts.filter((each) => each !== host)) {
      this.#network[host.isPartitioned || other.isPartitioned ? "cut" : "heal"](host.id, other.id);
      this.#gossip(host, other);
      this.#gossip(other, host);
    }
  }

  /** A proposal that has left its node is committed, even if that node gives up or crashes. */
  async #propose(
    host: StorageHost,
    process: SimProcess,
    data: Uint8Array | undefined,
    options: Abortable,
  ) {
    const { clock } = process;
    const isConnected = () => process.isUp && !host.isPartitioned && this.#hasMajority;
    options.signal.throwIfAborted();
    if (isConnected()) {
      const [log, delayMs] = [this.#log, this.#context.delayMs()];
      let index = log.length;
      this.#context.after(delayMs, () => {
        if (data !== undefined && log === this.#log) index = this.#append(data);
      });
      await clock.sleep(delayMs + 5, options);
      if (isConnected() && host.daemon) return this.#catchUp(host.daemon, index);
    }
    await clock.sleep(noQuorumAfterMs, options);
    throw new CodedError("no_quorum", "There is no quorum.");
  }

  #append(data: Uint8Array): number {
    const index = this.#log.push(data);
    this.#store.apply({ index, data });
    for (const host of this.hosts) this.#replicate(host);
    return index;
  }

  #onAccepted({ command, asker: actor, before, after: state }: AppliedEntry): void {
    this.#observer.onCommitted(command, { isFromOperator: actor !== undefined, before });
    this.#acceptedIndex = state.index;
    for (const task of state.tasks.values()) this.tasks.set(task.id, task);
    this.#context.trace.line(() => `log ${state.index}: ${describeCommand(command)}`);
  }

  #replicate(host: StorageHost): void {
    const index = this.#log.length;
    this.#send(host, (daemon) => this.#catchUp(daemon, index));
  }

  #catchUp({ store }: StorageDaemon, index: number): number {
    for (const data of this.#log.slice(store.state.get().index, index)) {
      store.apply({ index: store.state.get().index + 1, data });
    }
    return index;
  }

  #publish(host: StorageHost, bytes: Uint8Array): void {
    const report = decodeReport(bytes, host.id);
    assert(report !== undefined, "a report can be decoded");
    host.reports.push(report);
    if (host.daemon !== undefined) receiveReport(host.daemon, host, report);
    for (const other of this.hosts) if (other !== host) this.#gossip(host, other);
  }

  #gossip(from: StorageHost, to: StorageHost): void {
    const report = from.reports.at(-1);
    if (report === undefined || from.isPartitioned) return;
    this.#send(to, (daemon) => receiveReport(daemon, from, report));
  }

  #send(to: StorageHost, receive: (daemon: StorageDaemon) => void): void {
    const { daemon } = to;
    if (daemon === undefined) return;
    this.#context.after(this.#context.delayMs(), () => {
      if (to.daemon === daemon && !to.isPartitioned) receive(daemon);
    });
  }

  #updateMembers(host: StorageHost): void {
    if (host.daemon === undefined) return;
    const before = host.daemon.gossiped.get();
    const unreachableMs = (each: StorageHost) =>
      isReachable(each) ? 0 : this.#context.now - each.changedAtMs;
    const members = new Map<NodeId, Member>();
    for (const other of this.members) {
      const ms = other === host ? 0 : Math.max(unreachableMs(host), unreachableMs(other));
      const status = other.hasLeft ? "left" : statusAfter(ms);
      const known = before.members.get(other.id);
      members.set(other.id, known?.status === status ? known : { status, sinceMs: this.wallMs });
    }
    const isSame = [...members].every(([id, member]) => before.members.get(id) === member);
    if (isSame && members.size === before.members.size) return;
    const reports = new Map([...before.reports].filter(([id]) => members.has(id)));
    host.daemon.gossiped.set({ members, reports });
  }
}

function statusAfter(unreachableMs: number): Member["status"] {
  if (unreachableMs > failedAfterMs) return "failed";
  return unreachableMs > suspectAfterMs ? "suspect" : "alive";
}

function receiveReport({ gossiped }: StorageDaemon, from: StorageHost, report: NodeReport): void {
  const { members, reports } = gossiped.get();
  const known = reports.get(report.nodeId);
  if (known && from.reports.lastIndexOf(known) >= from.reports.lastIndexOf(report)) return;
  gossiped.set({ members, reports: new Map(reports).set(report.nodeId, report) });
}

function describeCommand(command: Command): string {
  if (command.kind === "put_services") {
    const specs = command.specs.map(({ namespace, name, mode, template, update }) => {
      const mounts = template.mounts.map(
        ({ source = "anonymous", readOnly }) => `${source}${readOnly ? ":ro" : ""}`,
      );
      return `${namespace}/${name} (${Object.values(mode).join(" ")}, ${update.order}, ${mounts})`;
    });
    return `put ${specs.join(", ")}`;
  }
  if (command.kind === "update_tasks") {
    return [
      ...command.create.map(
        (task) => `create ${task.service}.${task.slot} ${task.id} on ${task.nodeId}`,
      ),
      ...command.stop.map(({ id, reason }) => `stop ${id}: ${reason}`),
      ...command.forget.map((id) => `forget ${id}`),
      ...command.rollouts.map(({ service, state }) => `${service} is ${state}`),
      ...(command.releases ? [`releases ${JSON.stringify(command.releases)}`] : []),
    ].join("; ");
  }
  // The ids of locks do not follow from the seed.
  return JSON.stringify(command, (key, value) => (key === "id" ? undefined : value));
}
