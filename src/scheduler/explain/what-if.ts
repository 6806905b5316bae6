// Simulates the scheduler on a hypothetical change, for dry runs and capacity planning.

import { type NodeId, nodeId, type ServiceKey, serviceKey, taskId } from "../../lib/index.ts";
import { editMap } from "../../lib/persistent-map.ts";
import type { Steps } from "../../lib/steps.ts";
import { listPassedDataChecks } from "../../model/state/databases/database-start.ts";
import {
  type ClusterState,
  type Command,
  imagesToPrefetch,
  inCreationOrder,
  listStorageToProbe,
  type NodeReport,
  type Observations,
  type Outcome,
  preview,
  type Task,
  type TaskStatus,
  tasksOf,
  tasksOnNode,
} from "../../model/state/index.ts";
import { runsAtMostOnce } from "../../model/state/migrations.ts";
import { isDownStatus } from "../../model/state/observations.ts";
import { listAwaitingSave, withData } from "../../model/state/restore-points/progress.ts";
import { allStorageMounts, mustExistAlready } from "../../model/state/volumes/storage-mounts.ts";
import { planInSteps } from "../plan.ts";
import { isUpToDate, type SchedulerSettings } from "../scheduler-view.ts";
import type { Explanations } from "./pending.ts";

/** The hypothetical changes to simulate. */
export type WhatIfScenario = {
  /** Commands that deploy or scale services. They are never proposed. */
  readonly commands: readonly Command[];
  /** Nodes that fail permanently. */
  readonly kill: readonly NodeId[];
  /** Empty nodes that join. */
  readonly addNodes: readonly { readonly cpuMillis: number; readonly memoryBytes: number }[];
};

export type WhatIfResult =
  | {
      readonly kind: "planned";
      /** The final state. It has no tasks on failed nodes, even if they were not replaced. */
      readonly state: ClusterState;
      readonly explanations: Explanations;
      /** Whether planning converged within `maxRounds`. */
      readonly isComplete: boolean;
    }
  | Extract<Outcome, { readonly kind: "rejected" }>;

export type WhatIfInput = {
  readonly state: ClusterState;
  readonly observations: Observations;
  /** Wall clock, ms. */
  readonly now: number;
  readonly settings?: SchedulerSettings;
  /** Returns the next commands for volume groups. It is called whenever the scheduler has none. */
  readonly advanceGroups?:
    | ((state: ClusterState, observations: Observations) => readonly Command[])
    | undefined;
};

const maxRounds = 500;
/** Simulated time per round. It outlasts any backoff, but an update's delay may be longer. */
const roundMs = 120_000;
/** The failure time of simulated failed nodes, so that all replacement delays have passed. */
const infinitePastMs = Number.NEGATIVE_INFINITY;

/**
 * Runs the real scheduler and state machine in a loop until nothing is left to plan, assuming that
 * every started task becomes healthy.
 */
export function* whatIf(input: WhatIfInput, scenario: WhatIfScenario): Steps<WhatIfResult> {
  const unmovable = listUnmovableJobs(input.state, scenario);
  let state = withoutTimeDependence(withNodes(input.state, scenario), unmovable);
  for (const command of scenario.commands) {
    const applied = preview(state, command);
    if (applied.outcome.kind === "rejected") return applied.outcome;
    state = applied.state;
    yield;
  }
  state = withDataSaved(withoutTimeDependence(state, unmovable));
  const gone = new Set(scenario.kill);
  const [sample] = input.observations.reports.values();
  const reports = new Map([
    ...input.observations.reports,
    ...simulateNewReports(scenario.addNodes, sample),
  ]);
  const known: Observations = { members: input.observations.members, reports };
  const settings = input.settings === undefined ? {} : { settings: input.settings };
  let created = 0;
  let now = input.now;
  let explanations: Explanations = new Map();
  for (let round = 0; round < maxRounds; round += 1) {
    const observations = yield* simulateObservations(known, state, { gone, now });
    const newTaskId = () => {
      created += 1;
      return taskId(`supposed-${created}`);
    };
    // Assume that all fencing leases have expired.
    const stoppedForMs = new Map(state.tasks.keys().map((id) => [id, Infinity]));
    const step = yield* planInSteps({
      state,
      observations,
      now,
      newTaskId,
      stoppedForMs,
      ...settings,
    });
    explanations = step.explanations;
    now += roundMs;
    const advanced =
      !step.command && applyAccepted(state, input.advanceGroups?.(state, observations));
    if (advanced) {
      state = advanced;
    } else if (step.command !== undefined) {
      const applied = preview(state, step.command);
      if (applied.outcome.kind === "rejected") break;
      state = applied.state;
    } else if (step.nextWakeMs !== undefined && (round === 0 || isUpdating(state))) {
      now = Math.max(now, step.nextWakeMs);
    } else {
      return {
        kind: "planned",
        state: withoutTasksOn(state, gone),
        explanations,
        isComplete: true,
      };
    }
  }
  return { kind: "planned", state: withoutTasksOn(state, gone), explanations, isComplete: false };
}

/** Undefined if no command is accepted. */
function applyAccepted(before: ClusterState, commands: readonly Command[] = []) {
  let state = before;
  for (const command of commands) {
    const applied = preview(state, command);
    if (applied.outcome.kind === "accepted") state = applied.state;
  }
  return state === before ? undefined : state;
}

function isUpdating({ tasks, services }: ClusterState): boolean {
  return tasks.values().some((task) => {
    const service = services.get(task.service);
    if (service === undefined || service.rollout === "paused" || task.run !== undefined)
      return false;
    return task.desired === "running" && !isUpToDate(service, task.revision);
  });
}

/**
 * Drops the tasks on failed nodes. The real state keeps those that cannot move, in case the node
 * returns.
 */
export function withoutTasksOn(state: ClusterState, gone: ReadonlySet<NodeId>): ClusterState {
  const tasks = editMap(state.tasks);
  for (const node of gone) for (const { id } of tasksOnNode(state, node)) tasks.delete(id);
  return { ...state, tasks: tasks.finish() };
}

function withNodes(state: ClusterState, { addNodes }: WhatIfScenario): ClusterState {
  const nodes = new Map(state.nodes);
  for (const i of addNodes.keys()) {
    const id = nodeId(`new-${i + 1}`);
    const fixed = { address: "", labels: {}, eligibility: "active", admittedAtMs: 0 } as const;
    nodes.set(id, { id, name: id, ...fixed });
  }
  return { ...state, nodes };
}

/** The jobs that must not be repeated, and are running on a node that the scenario drains. */
function listUnmovableJobs(
  state: ClusterState,
  { commands }: WhatIfScenario,
): ReadonlySet<ServiceKey> {
  const jobs = new Set<ServiceKey>();
  for (const command of commands) {
    if (command.kind !== "set_eligibility" || command.eligibility !== "drain") continue;
    for (const { service, desired, result } of tasksOnNode(state, command.nodeId)) {
      const spec = state.services.get(service)?.spec;
      const isRunning = desired === "running" && result === undefined;
      if (isRunning && spec !== undefined && runsAtMostOnce(spec, { state })) jobs.add(service);
    }
  }
  return jobs;
}

/**
 * Suspends schedules and drops dependencies. Simulated hours must not trigger jobs, and the result
 * is about where tasks run, not when. A service that waits for an `unmovable` job keeps its
 * dependencies, because they are what makes the scheduler leave that job on its node.
 */
function withoutTimeDependence(
  state: ClusterState,
  unmovable: ReadonlySet<ServiceKey>,
): ClusterState {
  const services = editMap(state.services);
  for (const [key, service] of state.services) {
    const { schedule, dependsOn } = service.spec;
    if (dependsOn === undefined && (schedule === undefined || schedule.isSuspended)) continue;
    const { namespace } = service.spec;
    if (dependsOn?.some((each) => unmovable.has(serviceKey(namespace, each.service)))) continue;
    const { dependsOn: _dependsOn, ...rest } = service.spec;
    const suspended = schedule && { schedule: { ...schedule, isSuspended: true } };
    services.set(key, { ...service, spec: { ...rest, ...suspended } });
  }
  return { ...state, services: services.finish() };
}

/** Assumes that every release gets its restore point. */
function withDataSaved(state: ClusterState): ClusterState {
  return listAwaitingSave(state).reduce(
    (next, release) => withData(next, release, { ...release.data, phase: "saved" }),
    state,
  );
}

function* simulateObservations(
  { members, reports }: Observations,
  state: ClusterState,
  { gone, now }: { readonly gone: ReadonlySet<NodeId>; readonly now: number },
): Steps<Observations> {
  const nextMembers = new Map(members);
  const nextReports = new Map<NodeId, NodeReport>();
  const external = listExternalStorage(state);
  for (const id of state.nodes.keys()) {
    yield;
    if (gone.has(id)) {
      nextMembers.set(id, { status: "failed", sinceMs: infinitePastMs });
      continue;
    }
    const status = members.get(id)?.status ?? "alive";
    // Nodes that are down stay down. Suspect nodes count as alive.
    const isDown = isDownStatus(status);
    nextMembers.set(
      id,
      isDown ? { status, sinceMs: infinitePastMs } : { status: "alive", sinceMs: 0 },
    );
    const report = reports.get(id);
    if (report === undefined) continue;
    const statuses = new Map(report.tasks.map((each) => [each.taskId, each]));
    const own = tasksOnNode(state, id);
    const tasks = own
      .filter(({ desired }) => desired === "running")
      .map((task) => simulateStatus(task, statuses.get(task.id), now));
    const images = [
      ...new Set(own.flatMap((task) => imagesToPrefetch(state, task, undefined))),
    ].map((image) => ({ image, isThere: true, failures: 0 }));
    // Nodes have not probed the storage of a hypothetical service. An external volume may be there.
    const probed = report.volumes ?? [];
    const probedNames = new Set(probed.map(({ name }) => name));
    const unprobed = [...listStorageToProbe(state)].filter(
      (name) => (isDown || !external.has(name)) && !probedNames.has(name),
    );
    const volumes = [...probed, ...unprobed.map((name) => ({ name, isThere: false }))];
    // Nor do they report on pools before the first protected volume. A deploy checks that itself.
    const replication = report.replication ?? { freeBytes: Number.MAX_SAFE_INTEGER, pools: [] };
    nextReports.set(id, {
      ...report,
      appliedIndex: state.index,
      tasks,
      images,
      dataChecks: listPassedDataChecks(state, own),
      volumes,
      replication,
    });
  }
  return { members: nextMembers, reports: nextReports };
}

/** Reports a task as running, unless it has already terminated. */
function simulateStatus(task: Task, known: TaskStatus | undefined, now: number): TaskStatus {
  if (known?.phase === "completed" || known?.phase === "failed") return known;
  return {
    taskId: task.id,
    phase: "running",
    health: "none",
    restarts: 0,
    endpoints: [],
    hostPorts: [],
    message: "",
    sinceMs: Math.min(known?.sinceMs ?? task.createdAtMs, now),
  };
}

/** The reports that the added nodes would send. */
function simulateNewReports(
  addNodes: WhatIfScenario["addNodes"],
  sample: NodeReport | undefined,
): readonly (readonly [NodeId, NodeReport])[] {
  return addNodes.map((capacity, i) => {
    const id = nodeId(`new-${i + 1}`);
    const report: NodeReport = {
      nodeId: id,
      skeinVersion: sample?.skeinVersion ?? "",
      runtime: sample?.runtime ?? "docker",
      runtimeVersion: sample?.runtimeVersion ?? "",
      platform: sample?.platform ?? { os: "linux", arch: "amd64" },
      capacity,
      httpPort: sample?.httpPort ?? 80,
      routesIndex: 0,
      appliedIndex: 0,
      tasks: [],
    };
    return [id, report];
  });
}

/** How the tasks of one service differ between two states. */
export type ServiceOutcome = {
  readonly service: ServiceKey;
  /** The number of tasks that should run. */
  readonly before: number;
  readonly after: number;
  readonly moves: readonly {
    readonly slot: number;
    /** Undefined if the slot was empty. */
    readonly from: NodeId | undefined;
    /** Undefined if the slot is removed, or its task is lost and pending. */
    readonly to: NodeId | undefined;
  }[];
};

/** Compares two states, listing only the services that differ. */
export function compareOutcome(before: ClusterState, after: ClusterState): ServiceOutcome[] {
  const keys = new Set([...before.services.keys(), ...after.services.keys()]);
  return [...keys].sort().flatMap((service) => {
    if (tasksOf(before, service) === tasksOf(after, service)) return [];
    const old = tasksBySlot(before, service);
    const next = tasksBySlot(after, service);
    const moves = [...new Set([...old.keys(), ...next.keys()])].flatMap((slotKey) => {
      const [from, to] = [old.get(slotKey), next.get(slotKey)];
      if (from?.id === to?.id) return [];
      return [{ slot: to?.slot ?? from?.slot ?? 0, from: from?.nodeId, to: to?.nodeId }];
    });
    if (moves.length === 0) return [];
    return [{ service, before: old.size, after: next.size, moves }];
  });
}

function tasksBySlot(state: ClusterState, service: ServiceKey): ReadonlyMap<string, Task> {
  const kind = state.services.get(service)?.spec.mode.kind;
  const perNode = kind === "global" || kind === "global-job";
  const slots = new Map<string, Task>();
  for (const task of inCreationOrder(state, tasksOf(state, service))) {
    if (task.desired !== "running" || task.result !== undefined) continue;
    slots.set(perNode ? task.nodeId : String(task.slot), task);
  }
  return slots;
}

function listExternalStorage(state: ClusterState): ReadonlySet<string> {
  const names = new Set<string>();
  for (const mount of allStorageMounts(state)) {
    const spec = state.services.get(mount.service)?.spec;
    if (spec !== undefined && mustExistAlready(spec, mount)) names.add(mount.name);
  }
  return names;
}
