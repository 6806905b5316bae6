import type { ServiceView, TaskView } from "../../../../api/contract/index.ts";
import type { RolloutContext } from "./context.ts";
import { ServiceError } from "./errors.ts";
import { isOfHook } from "./reasons.ts";

/** From here on without progress it is looked into; at once where what fails stays so. */
const quietMs = 30_000;
const lookEveryMs = 5_000;
const soonMs = 1_000;
/** What has been started so often and does not stay is not about to. */
export const hopelessRestarts = 3;
/** On top of what its health check and its update's monitor take. */
const startMs = 60_000;
/** What engines take where an image says only how it is checked; what else it says is not known. */
const usualImageCheck = {
  startPeriodMs: 0,
  retries: 3,
  intervalMs: 30_000,
  timeoutMs: 30_000,
};
/** An image may be large and the line to it thin. */
const pullMs = 600_000;

/** What a service goes through before its next task serves. Each has its own time. */
const stage = { noTask: 0, image: 1, start: 2 } as const;

/**
 * Notices that services that are waited for do not come any further. What counts is the best
 * that was reached: a task that starts and dies, over and over, is no progress.
 */
export class StallWatch {
  readonly #context: RolloutContext;
  readonly #namespace: string;
  readonly #best = new Map<string, number>();
  /** The furthest that was seen since the service last did better. */
  readonly #stages = new Map<string, number>();
  #advancedAt: number;
  #lookedAt = 0;

  constructor(context: RolloutContext, namespace: string) {
    this.#context = context;
    this.#namespace = namespace;
    this.#advancedAt = context.now();
  }

  /** @throws ServiceError `failed` when tasks die, `timed_out` when nothing says why. */
  async look(services: readonly ServiceView[]): Promise<void> {
    const now = this.#context.now();
    for (const service of services) {
      const score =
        2 * service.updated +
        service.standby -
        (service.running - service.updated) -
        service.stopping;
      const best = this.#best.get(service.name);
      if (best !== undefined && score <= best) continue;
      this.#best.set(service.name, score);
      this.#stages.delete(service.name);
      this.#advancedAt = now;
    }
    const waitedMs = now - this.#advancedAt;
    const isQuiet = waitedMs >= quietMs;
    const suspects = services.filter(
      (service) => service.updated < service.desired && (isQuiet || staysDown(service)),
    );
    if (suspects.length === 0 || now - this.#lookedAt < (isQuiet ? lookEveryMs : soonMs)) return;
    this.#lookedAt = now;
    for (const service of suspects) await this.#judge(service, waitedMs);
  }

  async #judge(service: ServiceView, waitedMs: number): Promise<void> {
    const { client, signal } = this.#context;
    const query = { namespace: this.#namespace, service: service.name };
    const tasks = await client.call("listTasks", { query, signal });
    // Whether a job has failed says its result: until then another attempt may come.
    const isJob = service.job !== null;
    const waiting = tasks.filter(
      (task) => isWaitedFor(task) && !(isJob && task.status === "failed"),
    );
    const { name } = service;
    if (waiting.length === 0) return void this.#reach(name, stage.noTask);
    // A first deployment, all of which has failed: an update decides for itself how it goes on.
    const isOver =
      staysDown(service) &&
      waiting.length >= service.desired - service.updated &&
      tasks.every(({ revision }) => revision === service.revision) &&
      waiting.every(({ status }) => status === "failed");
    if (waitedMs < quietMs && !isOver) return;
    const isHopeless = waiting.every(
      ({ restarts, status }) => restarts >= hopelessRestarts || status === "failed",
    );
    if (isHopeless) throw notStayingUp(service, waiting);
    const isPulling = waiting.some(({ status }) => status === "preparing");
    if (this.#reach(name, isPulling ? stage.image : stage.start)) return;
    const limitMs = isPulling ? pullMs : startMs + provingMs(service, waiting);
    if (waitedMs < limitMs) return;
    const seconds = Math.round(waitedMs / 1_000);
    throw new ServiceError(
      name,
      "timed_out",
      `${name} has come no further for ${seconds} s: ${service.updated} of ${service.desired} run.${wayOn(service, waiting)}`,
    );
  }

  /** Whether that is further than it was seen before, which counts as progress. */
  #reach(name: string, reached: number): boolean {
    const before = this.#stages.get(name) ?? reached;
    this.#stages.set(name, Math.max(before, reached));
    if (reached > before) this.#advancedAt = this.#context.now();
    return reached > before;
  }
}

export function isWaitedFor({ desired, status, health }: TaskView): boolean {
  const isServing = status === "running" && (health === "none" || health === "healthy");
  return desired === "running" && !isServing && status !== "completed";
}

/** How a task that does not serve yet stands, and why. */
export function standingOf({ status, health, message }: TaskView): string {
  const state = status === "running" && health !== "none" ? health : status;
  const isChecked = status === "running" && health === "starting";
  const why = message || (isChecked ? "its health check or its port does not answer yet" : "");
  return why === "" ? state : `${state}, ${why}`;
}

export function notStayingUp(service: ServiceView, tasks: readonly TaskView[]): ServiceError {
  const verb = tasks.every(hasNeverRun) ? "start" : "stay up";
  const what = `The tasks of ${service.name} do not ${verb}.${wayOn(service, tasks)}`;
  const endsWell =
    service.spec.template.restart.condition === "any" &&
    tasks.every(({ exitCode }) => exitCode === 0);
  const remedy = `\nAs in Swarm, what ends is started again. If it is meant to run once, write: restart: "no"`;
  return new ServiceError(service.name, "failed", endsWell ? what + remedy : what);
}

export function hasNeverRun({ status, exitCode, restarts }: TaskView): boolean {
  return status === "failed" && exitCode === null && restarts === 0;
}

/** How long a new task may take until it counts. One that is to listen has the time of a check. */
function provingMs({ spec }: ServiceView, waiting: readonly TaskView[]): number {
  const isChecked = waiting.some(({ health }) => health !== "none");
  const healthCheck = spec.template.healthCheck ?? (isChecked ? usualImageCheck : undefined);
  const monitorMs = Math.max(spec.update.monitorMs, spec.rollback?.monitorMs ?? 0);
  if (healthCheck === undefined) return monitorMs;
  const { startPeriodMs, retries, intervalMs, timeoutMs } = healthCheck;
  return monitorMs + startPeriodMs + (retries + 1) * (intervalMs + timeoutMs);
}

/** Whether nobody starts a task of it again that has failed. */
function staysDown({ spec }: ServiceView): boolean {
  return spec.template.restart.condition === "none";
}

function wayOn(service: ServiceView, waiting: readonly TaskView[]): string {
  const key = `${service.namespace}/${service.name}`;
  const isOver = staysDown(service) && waiting.every(({ status }) => status === "failed");
  const next = isOver ? "Its restart policy leaves them so." : "The cluster goes on trying.";
  const lines = waiting
    .slice(0, 5)
    .map((task) => `\n  ${task.name} on ${task.node}: ${standingOf(task)}`);
  const isAllSaid = waiting.every((task) => hasNeverRun(task) || isOfHook(task.message));
  const logs = isAllSaid ? "" : `skein logs ${key}, `;
  return ` ${next} See: ${logs}skein ps ${key}${lines.join("")}`;
}
