import type { NodeId, ServiceKey, TaskId } from "../../lib/index.ts";
import type { TaskTemplate } from "../../model/spec/index.ts";
import { type GenericResource, sumResources } from "../../model/spec/index.ts";
import {
  type ClusterState,
  declaredStorage,
  findLocation,
  type HeldResources,
  isLocalVolume,
  locationSlot,
  type StorageMount,
  storageOfTask,
  type Task,
  taskResources,
  writtenStorage,
} from "../../model/state/index.ts";
import type { SchedulerView } from "../scheduler-view.ts";

/** The resources reserved on one node by tasks that are running, planned or still stopping. */
export type NodeUsage = {
  readonly tasks: number;
  readonly cpuMillis: number;
  readonly memoryBytes: number;
  readonly resources: readonly GenericResource[];
  /** The holder of each static host port, keyed like `8080/tcp`. */
  readonly hostPorts: ReadonlyMap<string, Task>;
};

const noUsage: NodeUsage = {
  tasks: 0,
  cpuMillis: 0,
  memoryBytes: 0,
  resources: [],
  hostPorts: new Map(),
};

/** Tracks reserved resources and storage claims per node while a plan is built. */
export class NodeUsages {
  readonly #usages = new Map<NodeId, NodeUsage>();
  readonly #counted = new Set<TaskId>();
  readonly #state: ClusterState;
  readonly #view: SchedulerView;
  #claimants: Map<string, NodeId> | undefined;
  #writers: Map<string, Task[]> | undefined;
  readonly #plannedNodes = new Map<string, NodeId>();
  /** Built lazily, since most plans do not need it. */
  #tasksBySlot: ReadonlyMap<string, readonly Task[]> | undefined;

  constructor(view: SchedulerView) {
    this.#view = view;
    this.#state = view.state;
    for (const task of view.state.tasks.values()) {
      if (holdsResources(task, view)) this.add(task, taskResources(view.state, task));
    }
  }

  of(nodeId: NodeId): NodeUsage {
    return this.#usages.get(nodeId) ?? noUsage;
  }

  /** The node that has a volume, or will have it once the plan is applied. */
  locationOf(mount: StorageMount): NodeId | undefined {
    return findLocation(this.#state, mount)?.nodeId ?? this.claimantOf(mount);
  }

  /** The node of a task that is about to claim this storage, so that its sharers go there too. */
  claimantOf(mount: StorageMount): NodeId | undefined {
    return this.#allClaimants().get(this.#claimKey(mount));
  }

  /** The tasks that mount some storage writable, as they were before this plan. */
  writersOf(name: string): readonly Task[] {
    if (this.#writers === undefined) {
      this.#writers = new Map();
      for (const task of this.#state.tasks.values()) {
        const hasAnonymous =
          this.#view.status(task)?.holdsVolumes || this.#state.storage?.has(task.service);
        for (const each of [
          ...writtenStorage(this.#state, task),
          ...(hasAnonymous ? [task.service] : []),
        ])
          this.#writers.getOrInsert(each, []).push(task);
      }
    }
    return this.#writers.get(name) ?? [];
  }

  #claimKey(mount: StorageMount): string {
    return `${mount.name}#${locationSlot(this.#state.storage?.get(mount.name), mount)}`;
  }

  #allClaimants(): Map<string, NodeId> {
    if (this.#claimants !== undefined) return this.#claimants;
    this.#claimants = new Map();
    for (const task of this.#state.storage === undefined ? [] : this.#state.tasks.values()) {
      if (task.desired !== "running" || task.result !== undefined) continue;
      const { phase = "preparing", holdsVolumes, startFailures } = this.#view.status(task) ?? {};
      // A task that cannot start binds nothing.
      if (startFailures || (phase === "preparing" && this.#view.isLost(task))) continue;
      for (const mount of storageOfTask(this.#state, task)) {
        const isClaimed = mount.kind === "image" ? holdsVolumes : isClaimedAtStart(mount);
        if (isClaimed) this.#claimants.getOrInsert(this.#claimKey(mount), task.nodeId);
      }
    }
    return this.#claimants;
  }

  /** The node where a replica will run after the plan, or else where it last ran, if known. */
  lastNodeOf(service: ServiceKey, slot: number): NodeId | undefined {
    const key = slotKey({ service, slot });
    this.#tasksBySlot ??= Map.groupBy(this.#state.tasks.values(), slotKey);
    const rank = ({ desired }: Task) => Number(desired === "running");
    const tasks = this.#tasksBySlot
      .get(key)
      ?.toSorted((a, b) => rank(a) - rank(b) || a.createdAtMs - b.createdAtMs);
    return this.#plannedNodes.get(key) ?? tasks?.at(-1)?.nodeId;
  }

  addVolumes({ service, slot, nodeId }: Task, template: TaskTemplate): void {
    this.#plannedNodes.set(slotKey({ service, slot }), nodeId);
    const spec = this.#state.services.get(service)?.spec;
    for (const mount of spec ? declaredStorage(spec, template, slot) : []) {
      if (isClaimedAtStart(mount)) this.#allClaimants().getOrInsert(this.#claimKey(mount), nodeId);
    }
  }

  add(
    task: Task,
    { cpuMillis = 0, memoryBytes = 0, hostPorts: ports = [], resources }: HeldResources,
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

function isClaimedAtStart(mount: StorageMount): boolean {
  return isLocalVolume(mount) && !mount.isRoaming;
}

function slotKey({ service, slot }: Pick<Task, "service" | "slot">): string {
  return `${service}#${slot}`;
}

/**
 * Whether a task holds resources. A stopped task does until its node confirms that the container is
 * gone, since it may be starting just now.
 */
export function holdsResources(task: Task, view: SchedulerView): boolean {
  if (task.result !== undefined) return false;
  if (task.desired === "stopped") return view.isAlive(task.nodeId) && !view.hasEnded(task);
  const phase = view.status(task)?.phase;
  return phase !== "failed" && phase !== "completed";
}
