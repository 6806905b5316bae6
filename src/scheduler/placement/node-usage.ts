import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import { type GenericResource, sumResources } from "../../model/spec/index.ts";
import {
  boundVolumes,
  type ClusterState,
  type Held,
  heldOf,
  type Task,
} from "../../model/state/index.ts";
import type { Facts } from "../facts.ts";

/** What is taken of one node by tasks that run there, will run there, or are still stopping. */
export type NodeUsage = {
  readonly tasks: number;
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly resources: readonly GenericResource[];
  /** Which task holds a static host port; the key is such as `8080/tcp`. */
  readonly hostPorts: ReadonlyMap<string, Task>;
};

const noUsage: NodeUsage = {
  tasks: 0,
  cpuMillis: 0,
  memoryBytes: 0,
  resources: [],
  hostPorts: new Map(),
};

export class NodeUsages {
  readonly #usages = new Map<NodeId, NodeUsage>();
  readonly #counted = new Set<TaskId>();
  readonly #state: ClusterState;
  readonly #newHomes = new Map<string, NodeId>();
  readonly #newPlaces = new Map<string, NodeId>();
  /** Made when it is first asked for: most plans need it not. */
  #places: ReadonlyMap<string, readonly Task[]> | undefined;

  constructor(facts: Facts) {
    this.#state = facts.state;
    for (const task of facts.state.tasks.values()) {
      if (occupies(task, facts)) this.add(task, heldOf(facts.state, task));
    }
  }

  of(nodeId: NodeId): NodeUsage {
    return this.#usages.get(nodeId) ?? noUsage;
  }

  /** Where a volume lies, or will once the plan is applied. */
  homeOf(key: string): NodeId | undefined {
    return this.#state.volumeHomes.get(key) ?? this.#newHomes.get(key);
  }

  /** Where a replica runs once the plan is applied, or else ran, as far as that is remembered. */
  lastNodeOf(service: ServiceKey, slot: number): NodeId | undefined {
    const key = placeKey({ service, slot });
    this.#places ??= Map.groupBy(this.#state.tasks.values(), placeKey);
    const rank = ({ desired }: Task) => Number(desired === "running");
    const tasks = this.#places
      .get(key)
      ?.toSorted((a, b) => rank(a) - rank(b) || a.createdAtMs - b.createdAtMs);
    return this.#newPlaces.get(key) ?? tasks?.at(-1)?.nodeId;
  }

  addVolumes({ service, slot, nodeId }: Task, template: TaskTemplate): void {
    this.#newPlaces.set(placeKey({ service, slot }), nodeId);
    const spec = this.#state.services.get(service)?.spec;
    for (const { key, isRoaming } of spec ? boundVolumes(spec, template, slot) : []) {
      if (!isRoaming) this.#newHomes.getOrInsert(key, nodeId);
    }
  }

  add(
    task: Task,
    { cpuMillis = 0, memoryBytes = 0, hostPorts: ports = [], resources }: Held,
  ): void {
    if (this.#counted.has(task.id)) return;
    this.#counted.add(task.id);
    const before = this.of(task.nodeId);
    const held = ports.map((key): [string, Task] => [key, task]);
    const hostPorts =
      held.length === 0 ? before.hostPorts : new Map([...before.hostPorts, ...held]);
    this.#usages.set(task.nodeId, {
      tasks: before.tasks + 1,
      cpuMillis: before.cpuMillis + cpuMillis,
      memoryBytes: before.memoryBytes + memoryBytes,
      resources:
        resources === undefined
          ? before.resources
          : sumResources([...before.resources, ...resources]),
      hostPorts,
    });
  }
}

function placeKey({ service, slot }: Pick<Task, "service" | "slot">): string {
  return `${service}#${slot}`;
}

/**
 * A stopped task holds what it has until its node has said that its container is gone, which may be
 * starting just now; an ended one holds nothing.
 */
export function occupies(task: Task, facts: Facts): boolean {
  if (task.result !== undefined) return false;
  if (task.desired === "stopped") return facts.isAlive(task.nodeId) && !facts.hasEnded(task);
  const phase = facts.status(task)?.phase;
  return phase !== "failed" && phase !== "completed";
}
