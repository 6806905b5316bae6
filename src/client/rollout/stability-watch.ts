// Checks that newly started tasks stay up for their `monitor` period.

import type { ServiceView, TaskView } from "../../api/contract/index.ts";
import { isUnready } from "../../api/views/rollout/verdict.ts";
import { formatSeconds } from "../../lib/units.ts";
import { isDatabase } from "../../model/spec/database.ts";
import { keepsAnonymousVolumes, type ServiceSpec } from "../../model/spec/index.ts";
import type { RolloutContext } from "./context.ts";

/** By default, Kubernetes takes a pod for available as soon as it has started. */
const minPodMonitorMs = 5_000;

/** A monitoring period, which begins when all tasks of a revision are up. */
type MonitorPeriod = {
  readonly sinceMs: number;
  /** The length of the period; 0 if the tasks have already proven stable. */
  readonly durationMs: number;
  /** Each task's restart count at the beginning. */
  readonly restarts: ReadonlyMap<string, number>;
};

type Monitoring = {
  /** Whether the new tasks have stayed up for the whole period. */
  readonly isStable: boolean;
  /** A task that restarted in the period that has just ended. A new period begins. */
  readonly restarted?: TaskView;
};

export type StabilityWatchOptions = {
  readonly namespace: string;
  /** The services that this deploy did not change. */
  readonly unchanged: readonly string[];
  /** Prints a progress line. */
  readonly note: (service: string, text: string) => void;
};

/**
 * Monitors new tasks as an update would, since a process that crashes after a second is briefly
 * running. Monitoring is skipped if older tasks already run the same revision. For a member of a
 * release the leader decides when the period is over, and this only reports restarts.
 */
export class StabilityWatch {
  readonly #context: RolloutContext;
  readonly #options: StabilityWatchOptions;
  readonly #periods = new Map<string, MonitorPeriod>();
  /** Unchanged services that were fully up in every view. */
  readonly #untouched: Set<string>;
  /** The tasks of the namespace, fetched at most once per view. */
  #tasks: readonly TaskView[] | undefined;

  constructor(context: RolloutContext, options: StabilityWatchOptions) {
    this.#context = context;
    this.#options = options;
    this.#untouched = new Set(options.unchanged);
  }

  /** Call it with every view of the services. */
  async check(services: readonly ServiceView[]): Promise<ReadonlyMap<ServiceView, Monitoring>> {
    this.#tasks = undefined;
    const results = new Map<ServiceView, Monitoring>();
    for (const service of services) results.set(service, await this.#checkService(service));
    return results;
  }

  async #checkService(service: ServiceView): Promise<Monitoring> {
    const { name, updated, desired, job, rollout } = service;
    if (job !== null || rollout === "paused") return { isStable: true };
    if (updated < desired) {
      this.#untouched.delete(name);
      this.#periods.delete(name);
      return { isStable: false };
    }
    const period = this.#periods.get(name) ?? (await this.#begin(service));
    if (period.durationMs === 0) return { isStable: true };
    if (this.#context.now() - period.sinceMs < period.durationMs) return { isStable: false };
    const restarted = (await this.#listTasks(service)).find(
      ({ id, restarts }) => restarts > (period.restarts.get(id) ?? 0),
    );
    if (restarted === undefined) {
      this.#periods.set(name, { ...period, durationMs: 0 });
      return { isStable: true };
    }
    this.#periods.delete(name);
    return { isStable: false, restarted };
  }

  async #begin(service: ServiceView): Promise<MonitorPeriod> {
    const { name, version, spec } = service;
    const monitorMs = Math.max(spec.update.monitorMs, spec.owner ? minPodMonitorMs : 0);
    const sinceMs = this.#context.now();
    const tasks = await this.#listTasks(service);
    const isOld = ({ createdAtIndex, createdAt, restarts }: TaskView) =>
      (createdAtIndex ?? 0) < version ||
      (this.#untouched.has(name) && restarts === 0 && sinceMs - Date.parse(createdAt) >= monitorMs);
    const isProven = tasks.length === 0 || tasks.some((task) => isOld(task) && !isUnready(task));
    const isCompleted = tasks.every(({ status }) => status === "completed");
    const durationMs = isProven || isCompleted ? 0 : monitorMs;
    const restarts = new Map(tasks.map((task) => [task.id, task.restarts]));
    const period = { sinceMs, durationMs, restarts };
    this.#periods.set(name, period);
    if (!isProven && tasks.some(({ hasUnnamedVolumes }) => hasUnnamedVolumes))
      this.#options.note(name, describeAnonymousVolume(spec));
    if (durationMs > 0 && service.troubles === undefined) {
      const isRestarted = this.#untouched.has(name) && tasks.every(({ restarts }) => restarts > 0);
      this.#options.note(
        name,
        `${isRestarted ? "has restarted before" : "started"}; monitoring for ${formatSeconds(durationMs)} …`,
      );
    }
    return period;
  }

  /** Lists the tasks of the current revision that should be running. */
  async #listTasks({ name, revision }: ServiceView): Promise<readonly TaskView[]> {
    const { client, signal } = this.#context;
    const query = { namespace: this.#options.namespace };
    this.#tasks ??= await client.call("listTasks", { query, signal });
    return this.#tasks.filter(
      (task) => task.service === name && task.desired === "running" && task.revision === revision,
    );
  }
}

function describeAnonymousVolume(spec: ServiceSpec): string {
  const subject = "has an anonymous volume (from its image or the file)";
  if (!keepsAnonymousVolumes(spec))
    return `${subject}, which starts empty on another node; name it under \`volumes\` if its data matters`;
  const advice = isDatabase(spec.template)
    ? ""
    : "; mount a `tmpfs` there if it is only scratch space";
  return `${subject}, which pins it to its node${advice}`;
}
