// Checks each committed state against the scheduler's safety invariants.

import type { NodeId, ServiceKey, TaskId } from "../../src/lib/index.ts";
import { isJobMode } from "../../src/model/spec/index.ts";
import { encodeState } from "../../src/model/state/fsm/snapshot.ts";
import {
  type ClusterState,
  type Service,
  serviceKeyOf,
  type Task,
  taskResources,
  tasksOnNode,
} from "../../src/model/state/index.ts";
import { isUpToDate, priorityOf } from "../../src/scheduler/scheduler-view.ts";
import { wasPreempted } from "../../src/scheduler/stop-reasons.ts";
import { convergedMs, type SimCluster } from "./cluster.ts";
import { findForgottenCompletion } from "./finished-work.ts";
import { JobChecker } from "./job-checker.ts";
import { isMovedWithoutUpdate, requiredMonitorMs } from "./monitor-period.ts";
import { isFaultFree, yieldsRoom } from "./services.ts";
import type { ServingTracker } from "./serving-tracker.ts";
import { UpdateChecker } from "./update-checker.ts";

/** The states of all nodes are compared byte by byte at multiples of this index. */
const compareEvery = 8;
/** Within this time of a fault, a node may have been marked failed or have failed a task. */
const faultWindowMs = 60_000;
/** A task must have served this long before the leader can be expected to know. */
const freshMs = 5_000;
/** The leader may not have known of events this recent when it planned. */
const propagationMs = 1_000;
/** Upper bound on the delay of reports and commands. */
const maxDelayMs = 10_000;
/** Checks every transition of the replicated state. */
export class StateChecker {
  readonly jobs: JobChecker;
  readonly #updates: UpdateChecker;
  /** Whether a wall clock was ever stepped, which makes all times in the state unreliable. */
  hasClockJumped = false;
  readonly #cluster: SimCluster;
  readonly #serving: ServingTracker;
  readonly #bytes = new Map<number, Buffer>();
  readonly #endedAtMs = new Map<TaskId, number>();
  readonly #forgotten = new Set<TaskId>();
  readonly #revisedAtMs = new Map<ServiceKey, readonly number[]>();
  /** When each node was last seen draining. */
  readonly #drainedAtMs = new Map<NodeId, number>();

  constructor(cluster: SimCluster, serving: ServingTracker) {
    this.#cluster = cluster;
    this.#serving = serving;
    this.jobs = new JobChecker(cluster);
    this.#updates = new UpdateChecker(cluster, serving);
  }

  poll(): void {
    this.#updates.poll(this.hasClockJumped);
  }

  /** Called when a node applies an entry. */
  onState(state: ClusterState): void {
    const before = this.#cluster.committed;
    this.#compare(state);
    if (state.index <= before.index) return;
    this.#cluster.committed = state;
    this.#checkTasks(before, state);
    const forgotten = findForgottenCompletion(before, state);
    if (forgotten !== undefined) this.#fail(forgotten);
    this.jobs.onState(before, state);
    this.#serving.poll();
    this.#updates.onState(before, state, this.hasClockJumped);
  }

  /** The time since a task's stop or result was committed. Undefined if it should run. */
  endedForMs(id: TaskId): number | undefined {
    const atMs = this.#endedAtMs.get(id);
    return atMs === undefined ? undefined : this.#cluster.queue.now - atMs;
  }

  #compare(state: ClusterState): void {
    const { index } = state;
    if (index % compareEvery !== 0) return;
    const bytes = Buffer.from(encodeState(state));
    const known = this.#bytes.get(index);
    if (known === undefined) this.#bytes.set(index, bytes);
    else if (!known.equals(bytes)) this.#fail(`two nodes hold different states at ${index}`);
  }

  #checkTasks(before: ClusterState, state: ClusterState): void {
    const nowMs = this.#cluster.queue.now;
    for (const [id, { eligibility }] of before.nodes) {
      if (eligibility === "drain") this.#drainedAtMs.set(id, nowMs);
    }
    for (const [id, task] of before.tasks) {
      const next = state.tasks.get(id);
      if (next === task) continue;
      const hasEnded = next === undefined || next.desired === "stopped" || next.result;
      if (hasEnded && !this.#endedAtMs.has(id)) this.#endedAtMs.set(id, nowMs);
      if (next === undefined) this.#forgotten.add(id);
      else this.#checkTransition(task, next);
      if (task.desired !== "running" || next?.desired === "running") continue;
      if (next !== undefined && wasPreempted(next)) this.#checkPreempted(state, next);
      else this.#checkStop(before, state, task);
    }
    const created = [...state.tasks.values()].filter(({ id }) => !before.tasks.has(id));
    for (const { id } of created) {
      if (this.#forgotten.has(id)) this.#fail(`${id} reappeared after it was deleted`);
    }
    for (const [key, service] of state.services) {
      const old = before.services.get(key);
      if (old !== undefined && old.revision !== service.revision) {
        this.#revisedAtMs.set(key, [...(this.#revisedAtMs.get(key) ?? []), nowMs]);
      }
    }
    for (const [key, tasks] of Map.groupBy(created, ({ service }) => service)) {
      const service = state.services.get(key);
      if (service === undefined) this.#fail(`a task was created for ${key}, which does not exist`);
      else if (isJobMode(service.spec.mode)) this.jobs.onCreated(state, service, tasks);
      else this.#checkSurge(state, key, service);
    }
  }

  #checkTransition(task: Task, next: Task): void {
    const { id } = task;
    if (next.desired === "stopped" && next.stopRecord === undefined)
      this.#fail(`${id} stopped without a code`);
    if (next.result?.message && next.result.failure === undefined)
      this.#fail(`${id} failed without a code`);
    if (task.result === undefined && next.result?.outcome === "succeeded") {
      const host = this.#cluster.hosts.find((each) => each.id === task.nodeId);
      const container = host?.engine.latestState(id);
      if (container?.kind === "exited" && container.exitCode !== 0) {
        this.#fail(`${id} is recorded as succeeded despite exit code ${container.exitCode}`);
      }
    }
    if (task.desired === "stopped" && next.desired === "running") {
      this.#fail(`${id} went from stopped back to running`);
    }
    if (task.result !== undefined && next.result?.outcome !== task.result.outcome) {
      this.#fail(
        `the result of ${id} changed from ${task.result.outcome} to ${next.result?.outcome}`,
      );
    }
    if (task.nodeId !== next.nodeId || task.revision !== next.revision || task.slot !== next.slot) {
      this.#fail(`${id} was moved`);
    }
  }

  /** Only a higher priority may preempt. */
  #checkPreempted({ services }: ClusterState, { id, service, stopReason = "" }: Task): void {
    const by = services.get(/^Preempted by (.+)\.\d+ \(/.exec(stopReason)?.[1] as ServiceKey);
    // Either may have been removed at the same time.
    const own = services.get(service);
    if (by === undefined || own === undefined || priorityOf(by) > priorityOf(own)) return;
    this.#fail(`${id} of ${service} was preempted without a higher priority: ${stopReason}`);
  }

  /**
   * The scheduler must not reduce availability: a serving task stops only after another takes over.
   */
  #checkStop(before: ClusterState, state: ClusterState, task: Task): void {
    const service = state.services.get(task.service);
    const { mode, update } = service?.spec ?? {};
    if (service === undefined || mode === undefined || isJobMode(mode)) return;
    const isGlobal = mode.kind === "global";
    // Neither can start first: a global task is bound to its node, and a fenced one must never run
    // twice.
    const stopsFirst = isGlobal || service.spec.failover?.isFenced === true;
    const drainedAtMs = this.#drainedAtMs.get(task.nodeId) ?? Number.NEGATIVE_INFINITY;
    if (stopsFirst && this.#cluster.queue.now - drainedAtMs < propagationMs) return;
    const template = before.services.get(task.service)?.templates.get(task.revision);
    if (template === undefined || !isFaultFree(template)) return;
    // Its successor may have started since the last poll.
    this.#serving.poll();
    const isHealthy = this.#serving.servesForMs(task.id) >= freshMs;
    if (!isHealthy || this.#serving.hadFaultWithin(task.id, convergedMs)) return;
    const stopReason = state.tasks.get(task.id)?.stopReason ?? "";
    const isTreatedAsFailed = /^(Failed|Its node('s container engine)? was lost)/.test(stopReason);
    if (this.#cluster.quietMsOf(task) < (isTreatedAsFailed ? faultWindowMs : convergedMs)) return;
    const name = `${task.id} of ${task.service}`;
    if (isTreatedAsFailed) this.#fail(`${name} was healthy but treated as failed: ${stopReason}`);
    const slotOf = ({ slot, nodeId }: Task) => (isGlobal ? nodeId : slot);
    const running = [...state.tasks.values()].filter(
      (each) => each.service === task.service && each.desired === "running",
    );
    const peers = running.filter((each) => slotOf(each) === slotOf(task));
    if (peers.length === 0) {
      // A slot whose task the same entry stops for an update is not missing.
      const mayStopFirst = update?.order === "stop-first" || yieldsRoom(state, service);
      const updated = mayStopFirst ? stoppedOutdated(before, state, service) : [];
      const slotCount = new Set([...running, ...updated].map(slotOf)).size;
      if (mode.kind === "replicated" && slotCount >= mode.replicas) return;
      const mustStopFirst =
        update?.order === "stop-first" || (mayStopFirst && this.#isFull(state, service, task));
      if (mustStopFirst && !isUpToDate(service, task.revision)) return;
      this.#fail(`${name} was stopped without a replacement: ${stopReason}`);
      return;
    }
    const isServed = peers.some(
      (peer) =>
        this.#serving.servedWithin(peer.id, maxDelayMs) ||
        this.#cluster.quietMsOf(peer) < convergedMs,
    );
    if (!isServed) this.#fail(`${name} was stopped before another one served: ${stopReason}`);
    this.#checkMonitor(service, task, peers);
  }

  /** Whether a task's node has no room for its successor. Stopping tasks may still hold theirs. */
  #isFull(state: ClusterState, { spec }: Service, { nodeId }: Task): boolean {
    const host = this.#cluster.hosts.find(({ id }) => id === nodeId);
    const used = tasksOnNode(state, nodeId)
      .filter(({ result }) => result === undefined)
      .reduce((sum, task) => sum + (taskResources(state, task).cpuMillis ?? 0), 0);
    const needed = spec.template.reservations.cpuMillis ?? 0;
    return used + needed > (host?.engine.memory.info.cpuMillis ?? 0);
  }

  /** Predecessors must stay while the first batch is monitored. */
  #checkMonitor(service: Service, task: Task, peers: readonly Task[]): void {
    if (this.hasClockJumped || isUpToDate(service, task.revision)) return;
    const servingPeers = peers.filter(({ id }) => this.#serving.servedWithin(id, maxDelayMs));
    if (isMovedWithoutUpdate(task, servingPeers)) return;
    const newest = peers.filter(({ revision }) => revision === service.revision);
    const [peer] = newest;
    // The slot may be served by an older task, whose long uptime a fault has interrupted.
    if (
      peer === undefined ||
      peers.some(({ id }) => this.#serving.hadFaultWithin(id, convergedMs))
    ) {
      return;
    }
    if (this.#cluster.quietMsOf(peer) < convergedMs) return;
    // A superseded update loses one task, while the task from before it may still serve.
    const servedMs = Math.max(
      0,
      ...peers.map(({ id }) => this.#serving.servedForMs(id, { endedWithinMs: propagationMs })),
    );
    if (servedMs < requiredMonitorMs(this.#cluster, this.#serving, service)) {
      this.#fail(`${task.id} was stopped ${servedMs} ms after its successor came up`);
    }
  }

  /** The task count must not exceed the replicas plus the rollout's surge. */
  #checkSurge(state: ClusterState, key: ServiceKey, service: Service): void {
    const { mode, update } = service.spec;
    if (mode.kind !== "replicated") return;
    const running = [...state.tasks.values()].filter(
      (task) => task.service === key && task.desired === "running",
    );
    const bySlot = Map.groupBy(running, ({ slot }) => slot);
    if (bySlot.size > mode.replicas) {
      this.#fail(`${key} has tasks in ${bySlot.size} slots instead of ${mode.replicas}`);
    }
    const nowMs = this.#cluster.queue.now;
    const isDrained = ({ nodeId }: Task) => state.nodes.get(nodeId)?.eligibility === "drain";
    // Evictions do not wait for updates, and the node may be active again by now.
    const isEviction = ({ reason }: Task) => /^Replaces .* (was lost|is draining)\.$/.test(reason);
    const doubled = [...bySlot.values()].filter(
      (tasks) => tasks.length > 1 && !tasks.some(isDrained) && !tasks.some(isEviction),
    );
    const revised = this.#revisedAtMs.get(key) ?? [];
    const recent = revised.filter((atMs) => nowMs - atMs < 2 * faultWindowMs).length;
    const surge = update.parallelism === 0 ? mode.replicas : update.parallelism;
    if (doubled.length > surge * Math.max(1, recent)) {
      this.#fail(`${key} replaces ${doubled.length} tasks at once instead of ${surge}`);
    }
  }

  #fail(text: string): void {
    this.#cluster.reportViolation(text);
  }
}

/** The outdated tasks that one entry stops. */
function stoppedOutdated(
  before: ClusterState,
  state: ClusterState,
  service: Service,
): readonly Task[] {
  return [...before.tasks.values()].filter(
    ({ id, service: key, desired, revision }) =>
      key === serviceKeyOf(service.spec) &&
      desired === "running" &&
      state.tasks.get(id)?.desired !== "running" &&
      !isUpToDate(service, revision),
  );
}
