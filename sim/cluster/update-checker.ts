// Checks that a stop-first update never empties more slots than its parallelism allows.

import type { NodeId, ServiceKey } from "../../src/lib/index.ts";
import { isJobMode } from "../../src/model/spec/index.ts";
import type { ClusterState, Service, Task } from "../../src/model/state/index.ts";
import { wasStoppedFirst } from "../../src/scheduler/stop-reasons.ts";
import { convergedMs, type SimCluster } from "./cluster.ts";
import { taskOf } from "./engine.ts";
import { requiredMonitorMs } from "./monitor-period.ts";
import { isFaultFree, yieldsRoom } from "./services.ts";
import { pollMs, type ServingTracker } from "./serving-tracker.ts";

/** A task must have served this long before the leader can be expected to know. */
const freshMs = 5_000;

/** A slot whose task served until an update stopped it. */
type EmptiedSlot = {
  readonly service: ServiceKey;
  /** The node of the stopped task. */
  readonly nodeId: NodeId;
  /** The newest task started in the slot since. */
  successor?: Task;
};

/**
 * A slot counts as empty from when an update stops its serving task until the successor has served
 * for its monitor period. It stops counting when something else may explain the gap: a fault on
 * either node, a successor that was faulted, failed or stopped for another reason, or a scale-down.
 */
export class UpdateChecker {
  readonly #cluster: SimCluster;
  readonly #serving: ServingTracker;
  readonly #emptied = new Map<string, EmptiedSlot>();

  constructor(cluster: SimCluster, serving: ServingTracker) {
    this.#cluster = cluster;
    this.#serving = serving;
  }

  /** Drops slots that are refilled or exempt. Called often, so that no fault is missed. */
  poll(hasClockJumped: boolean): void {
    for (const [slotKey, emptied] of this.#emptied) {
      if (this.#isOver(emptied, hasClockJumped)) this.#emptied.delete(slotKey);
    }
  }

  /** Called for each newly committed state. */
  onState(before: ClusterState, state: ClusterState, hasClockJumped: boolean): void {
    this.poll(hasClockJumped);
    const updated = new Set<ServiceKey>();
    for (const [id, task] of before.tasks) {
      const next = state.tasks.get(id);
      const service = state.services.get(task.service);
      if (task.desired !== "running" || next?.desired === "running") continue;
      if (service === undefined || isJobMode(service.spec.mode)) continue;
      const slotKey = toSlotKey(service, task);
      if (next === undefined || !wasStoppedFirst(next)) this.#emptied.delete(slotKey);
      else if (this.#hasServed(task)) {
        this.#checkImage(service, task);
        this.#emptied.set(slotKey, { service: task.service, nodeId: task.nodeId });
        updated.add(task.service);
      } else this.#emptyAgain(slotKey, task);
    }
    for (const [id, task] of state.tasks) {
      const service = state.services.get(task.service);
      if (before.tasks.has(id) || service === undefined) continue;
      const emptied = this.#emptied.get(toSlotKey(service, task));
      if (emptied !== undefined) emptied.successor = task;
      else if (service.spec.mode.kind === "replicated") this.#releaseOneSlot(task.service);
    }
    for (const key of updated) this.#check(state, key);
  }

  /** The image must be pulled before the stop, since nothing serves during a pull. */
  #checkImage(service: Service, { id, nodeId }: Task): void {
    const { template, update } = service.spec;
    // In other updates only a failing task is stopped first, to free capacity for its successor.
    if (update.order !== "stop-first" && !yieldsRoom(this.#cluster.committed, service)) return;
    const host = this.#cluster.hosts.find((each) => each.id === nodeId);
    if (host === undefined || host.engine.images.has(template.image)) return;
    // The container may have crashed since the last poll, and then the stop loses nothing.
    if (!host.engine.running().some((container) => taskOf(container) === id)) return;
    this.#cluster.reportViolation(
      `${id} was stopped before ${nodeId} had pulled ${template.image}`,
    );
  }

  /** Handles a successor that was stopped before it had served for long. */
  #emptyAgain(slotKey: string, { id }: Task): void {
    const emptied = this.#emptied.get(slotKey);
    if (emptied?.successor?.id !== id) return;
    const { service, nodeId } = emptied;
    this.#emptied.set(slotKey, { service, nodeId });
  }

  /** An empty slot's capacity went to another slot of the service, which cancels it out. */
  #releaseOneSlot(key: ServiceKey): void {
    const [slotKey] = [...this.#emptied].find(
      ([, { service, successor }]) => service === key && successor === undefined,
    ) ?? [undefined];
    if (slotKey !== undefined) this.#emptied.delete(slotKey);
  }

  #check(state: ClusterState, key: ServiceKey): void {
    const service = state.services.get(key);
    const { update, mode } = service?.spec ?? {};
    if (service === undefined || !update?.parallelism) return;
    if (update.order !== "stop-first" && !yieldsRoom(state, service)) return;
    const empty = [...this.#emptied].filter(([, emptied]) => emptied.service === key);
    const slotKeys = new Set(empty.map(([slotKey]) => slotKey));
    const running = [...state.tasks.values()].filter(
      (task) => task.service === key && task.desired === "running",
    );
    const others = new Set(running.map((task) => toSlotKey(service, task))).difference(
      slotKeys,
    ).size;
    const lacking = mode?.kind === "replicated" ? mode.replicas - others : slotKeys.size;
    const count = Math.min(slotKeys.size, lacking);
    if (count <= update.parallelism) return;
    const names = [...slotKeys].join(", ");
    this.#cluster.reportViolation(
      `the update of ${key} has emptied ${count} slots at once (${names}) instead of ${update.parallelism}`,
    );
  }

  #hasServed({ id, nodeId }: Task): boolean {
    const isKnown = this.#serving.servesForMs(id) >= freshMs && this.#isQuiet(nodeId);
    return isKnown && !this.#serving.hadFaultWithin(id, convergedMs);
  }

  #isOver({ service: key, nodeId, successor }: EmptiedSlot, hasClockJumped: boolean): boolean {
    const service = this.#cluster.committed.services.get(key);
    if (service === undefined || !this.#isQuiet(nodeId)) return true;
    if (this.#cluster.committed.nodes.get(nodeId)?.eligibility !== "active") return true;
    if (successor === undefined) return false;
    if (!this.#isQuiet(successor.nodeId)) return true;
    if (this.#serving.hadFaultWithin(successor.id, Number.MAX_SAFE_INTEGER)) return true;
    return this.#hasPassedMonitor(service, successor, hasClockJumped);
  }

  /**
   * Whether a successor has passed monitoring. A faulty revision is judged by its failures instead,
   * and a superseded one only has to serve.
   */
  #hasPassedMonitor(service: Service, { id, revision }: Task, hasClockJumped: boolean): boolean {
    const servedMs = this.#serving.servesForMs(id);
    const isNewest = revision === service.revision;
    const isMonitored = !hasClockJumped && isNewest && isFaultFree(service.spec.template);
    const neededMs = isMonitored ? requiredMonitorMs(this.#cluster, this.#serving, service) : 0;
    return this.#serving.servedWithin(id, pollMs) && servedMs >= neededMs;
  }

  #isQuiet(nodeId: NodeId): boolean {
    return this.#cluster.quietMsOf({ nodeId }) >= convergedMs;
  }
}

function toSlotKey({ spec: { mode } }: Service, { service, slot, nodeId }: Task): string {
  return mode.kind === "global" ? `${service} on ${nodeId}` : `${service}.${slot}`;
}
