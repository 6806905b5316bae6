import type { NodeId, ServiceKey } from "../../src/lib/index.ts";
import type { TaskTemplate } from "../../src/model/spec/index.ts";
import { isJobMode } from "../../src/model/spec/index.ts";
import { encodeState } from "../../src/model/state/fsm/snapshot.ts";
import {
  type ClusterState,
  desiredReplicas,
  maxClusterVersion,
  type Service,
  type Task,
  templateOf,
} from "../../src/model/state/index.ts";
import { isUpToDate, priorityOf } from "../../src/scheduler/scheduler-view.ts";
import type { SimCluster } from "./cluster.ts";
import { checkDiscoveryTables } from "./discovery-tables.ts";
import { taskOf } from "./engine.ts";
import { countCompletedSlots } from "./finished-work.ts";
import type { SimHost } from "./host.ts";
import { behaviourOf, isFaultFree, yieldsRoom } from "./services.ts";

/**
 * Checks convergence after faults end: all nodes have the same state, every task that fits is
 * running and healthy, and nothing else runs. Returns the first discrepancy, if any.
 */
export function checkConvergence(cluster: SimCluster): string | undefined {
  const view = new CapacityView(cluster);
  return (
    (cluster.hasPendingRequests ? "a client request is still pending" : undefined) ??
    checkReplication(cluster) ??
    [...cluster.committed.services]
      .map(([key, service]) => checkService(view, key, service))
      .find((problem) => problem !== undefined) ??
    findStrayContainer(cluster) ??
    checkClusterVersion(cluster) ??
    checkDiscoveryTables(cluster, (task) => view.isServing(task))
  );
}

function checkClusterVersion({ hosts, committed }: SimCluster): string | undefined {
  const running = hosts.filter(({ state }) => state === "running");
  // The cluster may never have learned that a dead node was upgraded.
  const isDue =
    running.length === committed.nodes.size &&
    running.every((host) => host.maxClusterVersion === maxClusterVersion);
  if (!isDue || committed.rules === maxClusterVersion) return undefined;
  return `all nodes are upgraded, but the cluster version is ${committed.rules}`;
}

/** Counts the tasks that updates have yet to replace. */
export function countOutdated({ committed }: SimCluster): number {
  return [...committed.tasks.values()].filter(({ service, revision, desired }) => {
    const owner = committed.services.get(service);
    return desired === "running" && owner !== undefined && !isUpToDate(owner, revision);
  }).length;
}

type Holder = { readonly cpuMillis: number; readonly priority: number };

/** The current tasks and free capacity of the cluster. */
class CapacityView {
  readonly state: ClusterState;
  readonly hosts: ReadonlyMap<NodeId, SimHost>;
  readonly #free = new Map<NodeId, number>();
  /** The reservations on each node. */
  readonly #holders = new Map<NodeId, Holder[]>();

  constructor({ committed, hosts }: SimCluster) {
    this.state = committed;
    this.hosts = new Map(hosts.map((host) => [host.id, host]));
    for (const host of hosts) {
      if (host.canRunTasks && committed.nodes.get(host.id)?.eligibility === "active") {
        this.#free.set(host.id, host.engine.memory.info.cpuMillis);
      }
    }
    for (const task of committed.tasks.values()) {
      if (task.desired !== "running" || task.result !== undefined) continue;
      // Jobs release their capacity soon.
      const service = committed.services.get(task.service);
      if (isJobMode(service?.spec.mode ?? { kind: "global" })) continue;
      const needs = templateOf(committed, task)?.reservations.cpuMillis ?? 0;
      const free = this.#free.get(task.nodeId);
      if (free !== undefined) this.#free.set(task.nodeId, free - needs);
      const holder = { cpuMillis: needs, priority: priorityOf(service) };
      this.#holders.set(task.nodeId, [...(this.#holders.get(task.nodeId) ?? []), holder]);
    }
  }

  fits({ reservations }: TaskTemplate, only?: NodeId): boolean {
    return [...this.#free].some(
      ([node, free]) => (only ?? node) === node && free >= (reservations.cpuMillis ?? 0),
    );
  }

  /** Whether a task would fit somewhere after preempting lower priorities. */
  fitsWithPreemption(service: Service, only?: NodeId): boolean {
    const { cpuMillis = 0 } = service.spec.template.reservations;
    const priority = priorityOf(service);
    return [...this.#free].some(([node, free]) => {
      const lower = (this.#holders.get(node) ?? []).filter((each) => each.priority < priority);
      const freed = lower.reduce((sum, each) => sum + each.cpuMillis, free);
      return (only ?? node) === node && freed >= cpuMillis;
    });
  }

  /** Nodes that should run global services. */
  get nodes(): readonly NodeId[] {
    return [...this.#free.keys()];
  }

  tasksOf(key: ServiceKey): readonly Task[] {
    return [...this.state.tasks.values()].filter(
      (task) => task.service === key && task.desired === "running" && task.result === undefined,
    );
  }

  /** Whether a fenced service waits for a stop that only a dead engine could confirm. */
  isBlockedByFence(key: ServiceKey, { spec }: Service): boolean {
    if (spec.failover?.isFenced !== true) return false;
    return [...this.state.tasks.values()].some(
      ({ service, nodeId }) => service === key && this.hosts.get(nodeId)?.engine.isGone === true,
    );
  }

  /** Whether a failing task holds enough capacity for its healthy successor. */
  canReplaceInPlace(task: Task, { reservations }: TaskTemplate): boolean {
    const before = templateOf(this.state, task);
    if (before === undefined || isFaultFree(before)) return false;
    // Without a health check or a crash, the fault is undetectable.
    if (before.healthCheck === undefined && behaviourOf(before).endsAfterMs === 0) return false;
    return (reservations.cpuMillis ?? 0) <= (before.reservations.cpuMillis ?? 0);
  }

  isServing(task: Task): boolean {
    const host = this.hosts.get(task.nodeId);
    const template = templateOf(this.state, task);
    const containers = host?.engine.running().filter((each) => taskOf(each) === task.id) ?? [];
    const [only, ...others] = containers;
    if (only === undefined || others.length > 0 || host?.canRunTasks !== true) return false;
    if (host.engine.stopping.has(only.id)) return false;
    return (
      template?.healthCheck === undefined || host.engine.isHealthy(host.engine.nameOf(only.id))
    );
  }
}

/**
 * Compares applied indexes, and states without their index. A leader's no-op entry changes nothing,
 * but a node that restored a snapshot including it has its state at that index.
 */
export function checkReplication({ hosts, committed, leader }: SimCluster): string | undefined {
  if (leader === undefined) return "there is no leader";
  const daemons = hosts.filter(({ state }) => state === "running").map(({ daemon }) => daemon);
  const applied = daemons.map((daemon) => daemon?.raft.status.get().appliedIndex ?? 0);
  const newest = Math.max(committed.index, ...applied);
  const known = Buffer.from(encodeState({ ...committed, index: 0 }));
  for (const { id, state, daemon } of hosts) {
    if (state !== "running") continue;
    const index = daemon?.raft.status.get().appliedIndex ?? 0;
    if (index !== newest) return `${id} has applied ${index} of ${newest}`;
    if (daemon?.isSettled.get() !== true) return `${id} has not settled`;
    const held = daemon.store.state.get();
    if (held !== committed && !known.equals(encodeState({ ...held, index: 0 })))
      return `the state of ${id} at ${index} differs from the committed one`;
  }
  return undefined;
}

function checkService(view: CapacityView, key: ServiceKey, service: Service): string | undefined {
  const { mode, template } = service.spec;
  if (isJobMode(mode)) return checkJob(view, key, service);
  // Only the failure of the release that added it stops a service here.
  if (service.spec.isStopped)
    return view.tasksOf(key).length > 0 ? `${key} is stopped, but has tasks` : undefined;
  if (service.spec.mayComplete) return checkOneShot(view, key, service);
  if (view.isBlockedByFence(key, service)) return undefined;
  const tasks = view.tasksOf(key);
  const desiredNodes = mode.kind === "global" ? view.nodes : undefined;
  const present = tasks.filter(
    ({ nodeId }) => mode.kind !== "global" || desiredNodes?.includes(nodeId),
  );
  const slots = new Set(
    present.map(({ slot, nodeId }) => (desiredNodes === undefined ? slot : nodeId)),
  );
  if (slots.size !== present.length) return `${key} has two tasks in one slot`;
  const count = mode.kind === "replicated" ? mode.replicas : view.nodes.length;
  if (present.length > count) return `${key} has ${present.length} tasks instead of ${count}`;
  if (mode.kind === "replicated" && present.length < count && view.fitsWithPreemption(service)) {
    return `${key} has ${present.length} tasks instead of ${count}, despite free capacity`;
  }
  const lacking = desiredNodes?.find((node) => !present.some(({ nodeId }) => nodeId === node));
  if (lacking !== undefined && view.fitsWithPreemption(service, lacking))
    return `${key} has no task on ${lacking}`;
  for (const task of present) {
    const host = view.hosts.get(task.nodeId);
    if (host?.canRunTasks !== true && !view.fitsWithPreemption(service)) continue;
    if (!view.isServing(task)) return `${task.id} of ${key} does not serve on ${task.nodeId}`;
    const only = mode.kind === "global" ? task.nodeId : undefined;
    const isOutdated = !isUpToDate(service, task.revision) && service.rollout !== "paused";
    if (isOutdated && view.canReplaceInPlace(task, template))
      return `${task.id} of ${key} is outdated and failing`;
    const isDrained = view.state.nodes.get(task.nodeId)?.eligibility === "drain";
    // A stop-first update reuses its predecessor's capacity, unless too many slots are already
    // empty.
    const { order, parallelism } = service.spec.update;
    const mayStop = parallelism === 0 || count - present.length < parallelism;
    const stopsFirst = order === "stop-first" || yieldsRoom(view.state, service);
    const isDue = isDrained || (isOutdated && (!stopsFirst || mayStop));
    const reusesCapacity = stopsFirst && !isDrained;
    // An update waits for capacity, while a drained task may preempt.
    const hasCapacity = isDrained
      ? view.fitsWithPreemption(service, only)
      : view.fits(template, only);
    if (isDue && (reusesCapacity || hasCapacity)) {
      return `${task.id} of ${key} is ${isOutdated ? "outdated" : "on a drained node"}`;
    }
  }
  return undefined;
}

function checkOneShot(view: CapacityView, key: ServiceKey, service: Service): string | undefined {
  if (service.rollout === "paused" || !view.fitsWithPreemption(service)) return undefined;
  // An update waits for free capacity.
  if (service.revision > 1 && !view.fits(service.spec.template)) return undefined;
  const missing = desiredReplicas(service) - countCompletedSlots(view.state, key);
  return missing > 0 ? `${missing} replicas of ${key} do not complete` : undefined;
}

function checkJob(view: CapacityView, key: ServiceKey, service: Service): string | undefined {
  const { spec, runs = [] } = service;
  // The next due time may be now.
  if (spec.schedule !== undefined) return undefined;
  const active = runs.find(({ state }) => state === "active");
  if (active === undefined) return runs.length === 0 ? `${key} was never run` : undefined;
  // A global job needs capacity on every node. It has that wherever it already runs.
  const hasCapacity =
    spec.mode.kind === "global-job"
      ? view.nodes.every((node) => view.fitsWithPreemption(service, node))
      : view.fitsWithPreemption(service);
  return hasCapacity ? `run ${active.number} of ${key} does not end` : undefined;
}

/** Finds a container whose task should not run. */
export function findStrayContainer({ hosts, committed }: SimCluster): string | undefined {
  for (const host of hosts) {
    if (host.engine.isGone) continue;
    for (const container of host.engine.running()) {
      const task = committed.tasks.get(taskOf(container));
      const shouldRun =
        task?.nodeId === host.id && task.desired === "running" && task.result === undefined;
      // A run of a schedule may end at any time.
      const isScheduled = committed.services.get(task?.service ?? ("" as ServiceKey))?.spec
        .schedule;
      if (!shouldRun && !isScheduled)
        return `${host.engine.nameOf(container.id)} still runs on ${host.id}`;
    }
  }
  return undefined;
}
