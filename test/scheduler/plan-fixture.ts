// Builds a cluster state declaratively and runs a single scheduling pass on it.

import { type NodeId, nodeId, serviceKey, taskId } from "../../src/lib/index.ts";
import type { StopCause } from "../../src/model/reasons/stop-cause.ts";
import type { RolloutSpec, ServiceSpec, TaskTemplate } from "../../src/model/spec/index.ts";
import {
  type ClusterNode,
  type ClusterState,
  type Member,
  maxClusterVersion,
  type NodeReport,
  type Observations,
  type Service,
  serviceKeyOf,
  type Task,
  type TaskStatus,
} from "../../src/model/state/index.ts";
import { recordStop, type StopOptions } from "../../src/model/state/stored-reasons.ts";
import { plan } from "../../src/scheduler/plan.ts";
import { PlanDraft } from "../../src/scheduler/plan-draft.ts";
import {
  defaultSchedulerSettings,
  SchedulerView,
  type SchedulerViewInput,
} from "../../src/scheduler/scheduler-view.ts";
import { clusterNode, clusterOf, serviceSpec, task, template } from "../builders.ts";
import { uncoded } from "../model/reasons/uncoded.ts";
import { reportEntry } from "../model/state/reports.ts";

export const now = 1_000_000;
export const GiB = 2 ** 30;

export type NodeSketch = Partial<Member & Pick<ClusterNode, "eligibility" | "labels">> & {
  /** Null if the node has not reported. */
  readonly report?: Partial<NodeReport> | null;
};

/** Its revision `n` has the image `web:n`. */
export type ServiceSketch = Partial<Omit<ServiceSpec, "template" | "update">> & {
  readonly replicas?: number;
  readonly revision?: number;
  readonly template?: Partial<TaskTemplate>;
  readonly update?: Partial<RolloutSpec>;
  readonly committed?: Partial<Service>;
};

export type TaskSketch = Partial<Task> & {
  readonly on?: string;
  readonly of?: string;
  /** Null if its node does not report the task. */
  readonly status?: Partial<TaskStatus> | null;
};

export type Tasks = Readonly<Record<string, TaskSketch>>;
export type Nodes = Readonly<Record<string, NodeSketch>>;

export const lost = { status: "failed" } as const;
export const suspect = { status: "suspect" } as const;
export const draining = { eligibility: "drain" } as const;

export const globalMode = { mode: { kind: "global" } } as const;
export const paused = { committed: { rollout: "paused" } } as const;
export const stopFirst = { update: { order: "stop-first" } } as const;
export const fenced = { ...stopFirst, failover: { isFenced: true, afterMs: 30_000 } } as const;
export const hostPort: Partial<TaskTemplate> = {
  hostPorts: [{ target: 80, published: 8080, protocol: "tcp", mode: "host", appProtocol: "auto" }],
};

export const starting = { status: { phase: "starting" } } as const;
export const unhealthy = { status: { health: "unhealthy" } } as const;
export const stopping = {
  desired: "stopped",
  stoppedAtIndex: 50,
  status: { phase: "stopping" },
} as const;
export const gone = { ...stopping, status: null } as const;
export const emptied = stoppedFor({ code: "stopped_for_update", revision: 2 });

/** A task that was stopped for this cause, and is gone from its node. */
export function stoppedFor(cause: StopCause, options?: StopOptions) {
  const { reason, record } = recordStop(cause, options);
  return { ...gone, stopReason: reason, ...(record && { stopRecord: record }) };
}

export function failedAgo(ms: number): TaskSketch {
  return { ...stoppedFor({ code: "failed" }, { failure: uncoded("boom") }), createdAtMs: now - ms };
}

export function upFor(ms: number): TaskSketch {
  return { status: { sinceMs: now - ms } };
}

export function notOn(value: string): ServiceSketch {
  return { placement: { constraints: [{ key: "node.id", operator: "!=", value }] } };
}

export function sized(cpuMillis: number, memoryBytes = 8 * GiB): NodeSketch {
  return { report: { capacity: { cpuMillis, memoryBytes } } };
}

/** Builds the tasks `t1`, `t2` … from their numbers. */
export function manyTasks(count: number, build: (n: number) => TaskSketch): Tasks {
  return Object.fromEntries(Array.from({ length: count }, (_, i) => [`t${i + 1}`, build(i + 1)]));
}

/**
 * A cluster state written out directly, which a `FakeCluster` would have to be driven to. By
 * default `shop/web` has one replica, a task has long been serving in slot 1 on `n1`, and `n1` and
 * `n2` are alive and have applied the whole log.
 */
export class PlanFixture {
  readonly now = now;
  readonly service: Service;
  readonly observations: Observations;
  state: ClusterState;

  constructor(web: ServiceSketch = {}, tasks: Tasks = {}, nodes: Nodes = {}) {
    this.service = buildService(web);
    const all = Object.entries(tasks).map(([id, sketch]) => buildTask(id, sketch));
    const admitted = new Map<NodeId, ClusterNode>();
    const members = new Map<NodeId, Member>();
    const reports = new Map<NodeId, NodeReport>();
    for (const [name, sketch] of Object.entries<NodeSketch>({ n1: {}, n2: {}, ...nodes })) {
      const { report, eligibility = "active", labels = {}, ...member } = sketch;
      admitted.set(nodeId(name), clusterNode(name, { eligibility, labels }));
      members.set(nodeId(name), { status: "alive", sinceMs: 0, ...member });
      if (report === null) continue;
      const own = all.flatMap(({ committed, reported }) =>
        committed.nodeId === name ? reported : [],
      );
      const images = [{ image: this.service.spec.template.image, isThere: true, failures: 0 }];
      reports.set(
        ...reportEntry(name, {
          appliedIndex: 100,
          routesIndex: 100,
          rules: maxClusterVersion,
          images,
          tasks: own,
          ...report,
        }),
      );
    }
    this.observations = { members, reports };
    this.state = {
      ...clusterOf(),
      index: 100,
      rules: maxClusterVersion,
      nodes: admitted,
      services: new Map([[serviceKeyOf(this.service.spec), this.service]]),
      tasks: new Map(all.map(({ committed }) => [committed.id, committed])),
    };
  }

  /** Adds another service. */
  withService(name: string, sketch: ServiceSketch = {}): this {
    const other = buildService({ name, ...sketch });
    this.state = {
      ...this.state,
      services: new Map(this.state.services).set(serviceKeyOf(other.spec), other),
    };
    return this;
  }

  task(id: string): Task {
    const found = this.state.tasks.get(taskId(id));
    if (found === undefined) throw new Error(`There is no task ${id}.`);
    return found;
  }

  view(more: Partial<SchedulerViewInput> = {}): SchedulerView {
    return new SchedulerView({
      ...this,
      settings: defaultSchedulerSettings,
      leaderSinceMs: 0,
      ...more,
    });
  }

  draft(more: Partial<SchedulerViewInput> = {}): PlanDraft {
    return new PlanDraft(this.view(more), newIds());
  }

  /** Runs one pass. `steps` summarizes its decisions. */
  plan() {
    const { command, explanations, nextWakeMs } = plan({ ...this, newTaskId: newIds() });
    const {
      stop = [],
      create = [],
      forget = [],
      results = [],
      rollouts = [],
      traffic = [],
      runs = [],
      remove = [],
    } = command ?? {};
    const steps = [
      ...stop.map(({ id }) => `stop ${id}`),
      ...create.map(
        (each) =>
          `start ${each.service.replace("shop/", "")}.${each.slot} r${each.revision} on ${each.nodeId}`,
      ),
      ...forget.map((id) => `forget ${id}`),
      ...results.map(({ id, result }) => `${id} ${result.outcome}`),
      ...rollouts.map(({ state, progress }) => `rollout ${progress ?? state}`),
      ...traffic.map(({ revision }) => `traffic to r${revision}`),
      ...runs
        .map(({ change }) =>
          change.kind === "start" ? change.run : { state: "deleted", ...change },
        )
        .map(({ number, state }) => `run ${number} ${state}`),
      ...remove.map((key) => `remove ${key}`),
    ];
    return {
      command,
      steps,
      reasons: [...stop, ...create].map(({ reason }) => reason),
      pending: [...explanations.values()].flat().map(({ message }) => message),
      wakesInMs: nextWakeMs === undefined ? undefined : nextWakeMs - now,
    };
  }
}

export function planOnce(...sketches: ConstructorParameters<typeof PlanFixture>) {
  return new PlanFixture(...sketches).plan();
}

export function planSteps(
  ...sketches: ConstructorParameters<typeof PlanFixture>
): readonly string[] {
  return planOnce(...sketches).steps;
}

function buildService({
  replicas = 1,
  revision = 1,
  template: own,
  update,
  committed,
  ...rest
}: ServiceSketch): Service {
  const templateOf = (n: number) => template({ image: `web:${n}`, ...own });
  const spec = serviceSpec({
    mode: { kind: "replicated", replicas },
    template: templateOf(revision),
    update: { ...serviceSpec().update, ...update },
    ...rest,
  });
  const templates = new Map(Array.from({ length: revision }, (_, i) => [i + 1, templateOf(i + 1)]));
  return {
    spec,
    revision,
    templates,
    version: 7,
    createdAtMs: 0,
    updatedAtMs: 0,
    rollout: "normal",
    ...committed,
  };
}

function buildTask(id: string, { on = "n1", of = "web", status, ...rest }: TaskSketch) {
  const committed = task({
    id: taskId(id),
    nodeId: nodeId(on),
    service: serviceKey("shop", of),
    ...rest,
  });
  const serving: TaskStatus = {
    taskId: committed.id,
    phase: "running",
    health: "none",
    restarts: 0,
    endpoints: [{ target: 80, address: "172.17.0.2", port: 80 }],
    hostPorts: [],
    message: "",
    sinceMs: 0,
  };
  return { committed, reported: status === null ? [] : [{ ...serving, ...status }] };
}

function newIds() {
  let count = 0;
  return () => {
    count += 1;
    return taskId(`new${count}`);
  };
}
