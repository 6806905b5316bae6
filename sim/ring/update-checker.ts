// Checks that a stop-first update never empties more slots than its parallelism allows.

import type { NodeId, ServiceKey } from "../../src/lib/index.ts";
import { isJobMode } from "../../src/model/spec/index.ts";
import type { ClusterState, Service, Task } from "../../src/model/state/index.ts";
import { wasStoppedFirst } from "../../src/scheduler/reasons.ts";
import { watchedMs } from "./first-shown.ts";
import { knownMs, type Ring } from "./ring.ts";
import { isGood } from "./services.ts";
import { lookMs, type Sightings } from "./sightings.ts";

/** A task must have served this long before the leader can be expected to know. */
const freshMs = 5_000;

/** A slot whose task served until an update stopped it. */
type Emptied = {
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
  readonly #ring: Ring;
  readonly #sightings: Sightings;
  readonly #emptied = new Map<string, Emptied>();

  constructor(ring: Ring, sightings: Sightings) {
    this.#ring = ring;
    this.#sightings = sightings;
  }

  /** Drops slots that are refilled or exempt. Called often, so that no fault is missed. */
  look(hasJumped: boolean): void {
    for (const [place, emptied] of this.#emptied) {
      if (this.#isOver(emptied, hasJumped)) this.#emptied.delete(place);
    }
  }

  /** Called for each newly committed state. */
  take(before: ClusterState, state: ClusterState, hasJumped: boolean): void {
    this.look(hasJumped);
    const updated = new Set<ServiceKey>();
    for (const [id, task] of before.tasks) {
      const next = state.tasks.get(id);
      const service = state.services.get(task.service);
      if (task.desired !== "running" || next?.desired === "running") continue;
      if (service === undefined || isJobMode(service.spec.mode)) continue;
      const place = placeOf(service, task);
      if (next === undefined || !wasStoppedFirst(next)) this.#emptied.delete(place);
      else if (this.#hasServed(task)) {
        this.#checkImage(service, task);
        this.#emptied.set(place, { service: task.service, nodeId: task.nodeId });
        updated.add(task.service);
      } else this.#emptyAgain(place, task);
    }
    for (const [id, task] of state.tasks) {
      const service = state.services.get(task.service);
      if (before.tasks.has(id) || service === undefined) continue;
      const emptied = this.#emptied.get(placeOf(service, task));
      if (emptied !== undefined) emptied.successor = task;
      else if (service.spec.mode.kind === "replicated") this.#giveRoom(task.service);
    }
    for (const key of updated) this.#check(state, key);
  }

  /** The image must be pulled before the stop, since nothing serves during a pull. */
  #checkImage({ spec: { template, update } }: Service, { id, nodeId }: Task): void {
    // In other updates only a failing task is stopped first, to free capacity for its successor.
    if (update.order !== "stop-first") return;
    const host = this.#ring.hosts.find((each) => each.id === nodeId);
    if (host === undefined || host.engine.images.has(template.image)) return;
    this.#ring.violated(`${id} was stopped before ${nodeId} had pulled ${template.image}`);
  }

  /** Handles a successor that was stopped before it had served for long. */
  #emptyAgain(place: string, { id }: Task): void {
    const emptied = this.#emptied.get(place);
    if (emptied?.successor?.id !== id) return;
    const { service, nodeId } = emptied;
    this.#emptied.set(place, { service, nodeId });
  }

  /** An empty slot's capacity went to another slot of the service, which cancels it out. */
  #giveRoom(key: ServiceKey): void {
    const [place] = [...this.#emptied].find(
      ([, { service, successor }]) => service === key && successor === undefined,
    ) ?? [undefined];
    if (place !== undefined) this.#emptied.delete(place);
  }

  #check(state: ClusterState, key: ServiceKey): void {
    const service = state.services.get(key);
    const { update, mode } = service?.spec ?? {};
    if (service === undefined || update?.order !== "stop-first" || update.parallelism === 0) return;
    const empty = [...this.#emptied].filter(([, emptied]) => emptied.service === key);
    const places = new Set(empty.map(([place]) => place));
    const running = [...state.tasks.values()].filter(
      (task) => task.service === key && task.desired === "running",
    );
    const others = new Set(running.map((task) => placeOf(service, task))).difference(places).size;
    const lacking = mode?.kind === "replicated" ? mode.replicas - others : places.size;
    const count = Math.min(places.size, lacking);
    if (count <= update.parallelism) return;
    const names = [...places].join(", ");
    this.#ring.violated(
      `the update of ${key} has emptied ${count} slots at once (${names}) instead of ${update.parallelism}`,
    );
  }

  #hasServed({ id, nodeId }: Task): boolean {
    const isKnown = this.#sightings.servesForMs(id) >= freshMs && this.#isQuiet(nodeId);
    return isKnown && !this.#sightings.wasHurtWithin(id, knownMs);
  }

  #isOver({ service: key, nodeId, successor }: Emptied, hasJumped: boolean): boolean {
    const service = this.#ring.agreed.services.get(key);
    if (service === undefined || !this.#isQuiet(nodeId)) return true;
    if (this.#ring.agreed.nodes.get(nodeId)?.eligibility !== "active") return true;
    if (successor === undefined) return false;
    if (!this.#isQuiet(successor.nodeId)) return true;
    if (this.#sightings.wasHurtWithin(successor.id, Number.MAX_SAFE_INTEGER)) return true;
    return this.#hasShown(service, successor, hasJumped);
  }

  /**
   * Whether a successor has passed monitoring. A faulty revision is judged by its failures instead,
   * and a superseded one only has to serve.
   */
  #hasShown(service: Service, { id, revision }: Task, hasJumped: boolean): boolean {
    const servedMs = this.#sightings.servesForMs(id);
    const isNewest = revision === service.revision;
    const isWatched = !hasJumped && isNewest && isGood(service.spec.template);
    const neededMs = isWatched ? watchedMs(this.#ring, this.#sightings, service) : 0;
    return this.#sightings.servedWithin(id, lookMs) && servedMs >= neededMs;
  }

  #isQuiet(nodeId: NodeId): boolean {
    return this.#ring.quietMsOf({ nodeId }) >= knownMs;
  }
}

function placeOf({ spec: { mode } }: Service, { service, slot, nodeId }: Task): string {
  return mode.kind === "global" ? `${service} on ${nodeId}` : `${service}.${slot}`;
}
