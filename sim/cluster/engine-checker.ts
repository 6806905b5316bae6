// Checks that each agent starts and stops containers only when it may.

import type { Container, ContainerRequest } from "../../src/agent/runtime/index.ts";
import type { ServiceKey, TaskId } from "../../src/lib/index.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import { convergedMs, type SimCluster } from "./cluster.ts";
import { type ContainerEnd, restartsOf, serviceOf, taskOf } from "./engine.ts";
import { FenceChecker } from "./fence-checker.ts";
import type { SimHost } from "./host.ts";
import type { ServingTracker } from "./serving-tracker.ts";
import type { StateChecker } from "./state-checker.ts";

/** The drain timeout. No simulated service has a longer grace period. */
const drainMs = 10_000;
/**
 * The time from a committed stop to the container's exit on an undisturbed node: 10 s to drain, a 5
 * s grace period, and the rest for replication and the engine.
 */
export const endWithinMs = 35_000;
/** A fenced task may run for 12 s without a lease renewal, and the leader may be new or paused. */
const renewalWindowMs = 15_000;
/** An unhealthy container may have recovered by the time that it is stopped. */
const recoveredMs = 8_000;

/** Watches what each node's agent does to its containers. */
export class EngineChecker {
  started = 0;
  readonly #cluster: SimCluster;
  readonly #state: StateChecker;
  readonly #serving: ServingTracker;
  readonly #fences: FenceChecker;
  /** When each daemon process learned that a task should stop. */
  readonly #stopSeenAtMs = new Map<string, number>();
  /** When the first container of one start of a task was asked to stop. The others follow it. */
  readonly #endingSinceMs = new Map<string, number>();
  /** Whether each service was fenced when last seen. Nodes may learn of its removal late. */
  readonly #isFenced = new Map<ServiceKey, boolean>();
  /** Tasks whose service was removed. */
  readonly #orphans = new Set<TaskId>();
  readonly #startedJobs = new Map<TaskId, string>();
  #leaderlessAtMs = 0;

  constructor(cluster: SimCluster, committed: StateChecker, serving: ServingTracker) {
    this.#cluster = cluster;
    this.#state = committed;
    this.#serving = serving;
    this.#fences = new FenceChecker(cluster, committed);
    for (const host of cluster.hosts) {
      host.engine.watch = {
        onRun: (request) => this.#onRun(host, request),
        onEnd: (container, end) => this.#onEnd(host, container, end),
      };
    }
  }

  /** Called when a node's daemon applies an entry. */
  onState(host: SimHost, { tasks, services }: ClusterState): void {
    for (const task of tasks.values()) {
      if (!services.has(task.service)) this.#orphans.add(task.id);
      if (task.nodeId !== host.id || task.desired !== "stopped") continue;
      const key = `${host.id} ${host.startedAtMs} ${task.id}`;
      if (!this.#stopSeenAtMs.has(key)) this.#stopSeenAtMs.set(key, this.#cluster.queue.now);
    }
  }

  poll(): void {
    if (this.#cluster.leader === undefined) this.#leaderlessAtMs = this.#cluster.queue.now;
    for (const [key, { spec }] of this.#cluster.committed.services) {
      this.#isFenced.set(key, spec.failover?.isFenced === true);
    }
    this.#fences.poll();
    for (const host of this.#cluster.hosts) {
      if (this.#cluster.quietMs(host) < endWithinMs) continue;
      const seen = new Set<TaskId>();
      for (const container of host.engine.running()) {
        const id = taskOf(container);
        const endedMs = this.#state.endedForMs(id) ?? 0;
        const name = host.engine.nameOf(container.id);
        if (endedMs > endWithinMs) this.#fail(`${name} still runs on ${host.id}`);
        if (seen.has(id)) this.#fail(`${name} runs twice on ${host.id}`);
        seen.add(id);
      }
    }
  }

  #onRun(host: SimHost, request: ContainerRequest): void {
    const { taskId, name, template } = request;
    this.started += 1;
    this.#cluster.context.trace(() => `${host.id} runs ${name}`);
    const task = host.daemon?.store.state.get().tasks.get(taskId);
    const shouldRun =
      task?.desired === "running" && task.result === undefined && task.nodeId === host.id;
    // The daemon called the engine just before it learned of the stop.
    const isRace = this.#findStopSeenAtMs(host, taskId) === this.#cluster.queue.now;
    if (!shouldRun && !isRace) this.#fail(`${host.id} starts ${name}, which should not run`);
    const other = host.engine.running().find((each) => taskOf(each) === taskId);
    if (other !== undefined) {
      this.#fail(`${host.id} starts ${name} beside ${host.engine.nameOf(other.id)}`);
    }
    this.#checkReturn(host, taskId, name);
    this.#fences.onRun(host, request);
    if (template.restart.condition !== "none") return;
    const before = this.#startedJobs.get(taskId);
    this.#startedJobs.set(taskId, name);
    const isExcused =
      this.#cluster.quietMs(host) < convergedMs * 3 ||
      this.#serving.hadFaultWithin(taskId, convergedMs);
    if (before !== undefined && !isExcused) this.#fail(`${host.id} runs ${before} a second time`);
  }

  /** A returning node must not restart a task that was replaced in the meantime. */
  #checkReturn(host: SimHost, taskId: TaskId, name: string): void {
    const { now } = this.#cluster.queue;
    const endedMs = this.#state.endedForMs(taskId);
    const sinceStartMs = now - host.startedAtMs;
    const couldKnow =
      this.#cluster.quietMs(host) >= sinceStartMs &&
      now - this.#leaderlessAtMs > sinceStartMs + 2_000;
    if (endedMs !== undefined && endedMs > sinceStartMs && couldKnow) {
      this.#fail(`${host.id} came back and starts ${name}, which had been stopped`);
    }
  }

  #onEnd(host: SimHost, container: Container, { how, waitedMs }: ContainerEnd): void {
    const { engine } = host;
    const id = taskOf(container);
    const name = engine.nameOf(container.id);
    this.#cluster.context.trace(() => `${host.id} ${how}s ${name}`);
    const task = host.daemon?.store.state.get().tasks.get(id);
    const committed = this.#cluster.committed.tasks.get(id);
    const isKnown = task !== undefined || (this.#state.endedForMs(id) ?? drainMs) < drainMs;
    const isFencedOff = this.#mayBeFencedOff(host, serviceOf(container));
    const wasEnding = this.#wasEnding(host, container, waitedMs);
    // Stopping in time takes precedence over draining.
    const mayDropRequests = isFencedOff || wasEnding || this.#hasFencedSuccessor(host, container);
    if (isKnown && task?.desired !== "running" && !mayDropRequests) {
      this.#checkDrained(host, id, name);
    }
    const shouldRun =
      (task ?? committed)?.desired === "running" && committed?.desired === "running";
    if (!shouldRun || committed.result !== undefined || isFencedOff) return;
    const template = engine.memory.find(container.id)?.request.template;
    const hasNewer = engine
      .running()
      .some((each) => taskOf(each) === id && restartsOf(each) > restartsOf(container));
    const isHealthy =
      template?.healthCheck === undefined || engine.wasHealthyFor(name, recoveredMs + waitedMs);
    if (isHealthy && !hasNewer)
      this.#fail(`${host.id} ${how}s ${name}, which is healthy and should run`);
  }

  /**
   * Whether the stop began earlier as a restart, such as of an unhealthy container, and a slow
   * engine delayed it.
   */
  #wasEnding(host: SimHost, container: Container, waitedMs: number): boolean {
    const { now } = this.#cluster.queue;
    const id = taskOf(container);
    const start = `${host.id} ${id} ${restartsOf(container)}`;
    const sinceMs = this.#endingSinceMs.get(start) ?? now - waitedMs;
    this.#endingSinceMs.set(start, sinceMs);
    const seenAtMs = this.#findStopSeenAtMs(host, id);
    return seenAtMs !== undefined && sinceMs < seenAtMs;
  }

  #findStopSeenAtMs(host: SimHost, id: TaskId): number | undefined {
    return this.#stopSeenAtMs.get(`${host.id} ${host.startedAtMs} ${id}`);
  }

  /**
   * Whether a fenced service has taken the name of the container's removed service. The container
   * holds no lease for it.
   */
  #hasFencedSuccessor({ daemon }: SimHost, container: Container): boolean {
    const successor = daemon?.store.state.get().services.get(serviceOf(container));
    return this.#orphans.has(taskOf(container)) && successor?.spec.failover?.isFenced === true;
  }

  /** Whether the node may have had to stop a fenced task because it could not renew the lease. */
  #mayBeFencedOff(host: SimHost, service: ServiceKey): boolean {
    // The service may be newer than the last poll.
    const { failover } = this.#cluster.committed.services.get(service)?.spec ?? {};
    if (failover?.isFenced !== true && this.#isFenced.get(service) !== true) return false;
    const { now } = this.#cluster.queue;
    return (
      this.#cluster.quietMs(host) < renewalWindowMs || now - this.#leaderlessAtMs < renewalWindowMs
    );
  }

  /** An old replica is stopped only when no proxy sends requests to it any more. */
  #checkDrained(host: SimHost, id: TaskId, name: string): void {
    const { now } = this.#cluster.queue;
    const seenAtMs = this.#findStopSeenAtMs(host, id) ?? now;
    if (now - seenAtMs >= drainMs - 1_000) return;
    if (host.proxy.isBusyWith(id)) {
      this.#fail(`${host.id} stops ${name} with a request in flight`);
    }
    for (const other of this.#cluster.hosts) {
      const isKnown =
        this.#cluster.quietMs(other) >= convergedMs && this.#cluster.quietMs(host) >= convergedMs;
      if ((other === host || isKnown) && other.proxy.routesTo(id)) {
        this.#fail(`${host.id} stops ${name}, to which ${other.id} still sends requests`);
      }
    }
  }

  #fail(text: string): void {
    this.#cluster.reportViolation(text);
  }
}
