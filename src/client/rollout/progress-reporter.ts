// Prints the progress lines of a wait for rollouts.

import type { ServiceView } from "../../api/contract/index.ts";
import { isUnready, rolloutVerdict } from "../../api/views/rollout/verdict.ts";
import { formatElapsed } from "../../lib/units.ts";
import type { PendingReason } from "../../model/reasons/schemas.ts";
import type { RolloutContext } from "./context.ts";
import { formatRolloutProgress, formatUnreadyTask } from "./format-progress.ts";
import { ReasonDeduplicator } from "./reasons.ts";

/** After this long without output, the unready tasks are listed; repeats are less frequent. */
const silentForMs = 10_000;
const repeatAfterMs = 30_000;
const maxListedTasks = 5;

export class ProgressReporter {
  readonly #context: RolloutContext;
  readonly #namespace: string;
  readonly #startedAt: number;
  readonly #shown = new Map<string, string>();
  readonly #unreverted = new Set<string>();
  readonly #reasons = new ReasonDeduplicator();
  #silentUntil = 0;

  constructor(context: RolloutContext, namespace: string) {
    this.#context = context;
    this.#namespace = namespace;
    this.#startedAt = context.now();
  }

  /** Prints a progress line. */
  note(name: string, text: string): void {
    const now = this.#context.now();
    this.#silentUntil = now + silentForMs;
    const elapsed = formatElapsed(now - this.#startedAt);
    this.#context.note(`${elapsed}  ${name}: ${text}\n`);
  }

  /** Prints what is new about a service, and returns whether its counts have changed. */
  show(service: ServiceView, isReportedElsewhere: (reason: PendingReason) => boolean): boolean {
    const text = formatRolloutProgress(service);
    const hasChanged = this.#shown.get(service.name) !== text;
    this.#shown.set(service.name, text);
    if (hasChanged) this.note(service.name, text);
    // After a scale-down, old pending reasons remain until the leader plans again.
    const isFull = service.running >= service.desired && service.updated >= service.desired;
    const pending = (service.pendingReasons ?? []).filter(
      (each) => (!isFull || each.details.earlierRun !== undefined) && !isReportedElsewhere(each),
    );
    for (const reason of this.#reasons.takeNew(service, pending)) this.note(service.name, reason);
    return hasChanged;
  }

  /**
   * Reports the rollback of another command's update, or the old tasks would be taken for the new.
   */
  noteRollback({ name, rollout }: ServiceView): void {
    if (rollout !== "rolled_back") this.#unreverted.add(name);
    else if (this.#unreverted.delete(name))
      this.note(name, "its update was rolled back: the previous version is running");
  }

  async reportUnreadyTasks(unsettled: readonly ServiceView[]): Promise<void> {
    const { client, signal, now } = this.#context;
    if (now() < this.#silentUntil) return;
    // For a job, only the tasks of its latest run matter.
    const runs = new Map(unsettled.map(({ name, job }) => [name, job?.runs.at(-1)?.number]));
    const query = { namespace: this.#namespace };
    const tasks = await client.call("listTasks", { query, signal });
    const waiting = tasks.filter(
      (task) =>
        runs.has(task.service) &&
        (task.run === null || task.run === runs.get(task.service)) &&
        isUnready(task),
    );
    for (const task of waiting.slice(0, maxListedTasks)) {
      this.note(`${task.name} on ${task.node}`, formatUnreadyTask(task));
    }
    this.#silentUntil = now() + repeatAfterMs;
  }

  /** Says how to continue a rollout that the wait leaves paused. */
  notePause(service: ServiceView): void {
    const { note } = this.#context;
    const { namespace, name } = service;
    const { reason } = rolloutVerdict(service);
    const resumeCommand = `skein rollout resume ${namespace}/${name}`;
    if (reason === "UpdateFailed") {
      note(`The update of ${name} failed and is paused. For remedies: skein status\n`);
    } else if (reason === "Paused") {
      note(`The update of ${name} is paused. To continue: ${resumeCommand}\n`);
    } else if (reason === "CanaryReady") {
      note(`The canary of ${name} is healthy. To continue the rollout: ${resumeCommand}\n`);
    }
  }
}
