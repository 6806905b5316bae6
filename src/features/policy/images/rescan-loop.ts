// The leader's loop that checks deployed images again. Passes are replicated with their time, so
// the next leader keeps the schedule. It repeats only the checks that have failed.

import { abortOnChange } from "../../../lib/cell.ts";
import {
  type Abortable,
  backoffMs,
  type Controller,
  elapsedMs,
  raceAbort,
  selectChanges,
  startController,
} from "../../../lib/index.ts";
import {
  automationsOf,
  findAutomation,
  toUpdateCommand,
} from "../../../model/state/automation/records.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import type { NodeContext } from "../../../node/context.ts";
import { type DatedVerdict, type Hash, type ImageCheck, rescanMsOf } from "./image-check.ts";
import { listDeployedChecks, mergeVerdicts } from "./scan-status.ts";
import type { VerdictCache } from "./verdict-cache.ts";

type Deps = Pick<NodeContext, "state" | "submit" | "clock" | "logger"> & {
  readonly hash: Hash;
  readonly cache: Pick<VerdictCache, "get" | "hasPassed" | "passes">;
};

type Failure = { readonly count: number; readonly verdict: DatedVerdict };
type Verdicts = Map<ImageCheck, DatedVerdict>;

/** The verdicts of this long share one log entry. */
const batchMs = 10_000;
const retryBackoff = { initialMs: 15_000, maxMs: 600_000 };
/** An image may be signed at any moment. All failing images share this rate, to spare the registry. */
const unsignedRetryMs = 60_000;
const maxSleepMs = 3_600_000;

export class RescanLoop implements AsyncDisposable {
  readonly #deps: Deps;
  readonly #controller: Controller;
  /** By the id of a deployed check. */
  readonly #failures = new Map<string, Failure>();

  constructor(deps: Deps) {
    const { state, clock, logger } = deps;
    this.#deps = deps;
    this.#controller = startController({
      watch: [
        deps.cache.passes,
        selectChanges(state, (now) => [now.services, now.tasks, now.automations?.policy]),
      ],
      reconcile: (options) => this.#reconcile(options),
      delayMs: 1_000,
      retryMaxMs: 60_000,
      failureMessage: "cannot record the rescan of images",
      clock,
      logger,
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  async #reconcile(options: Abortable): Promise<void> {
    const schedule = this.#plan();
    const due = schedule.flatMap(({ check, dueInMs }) => (dueInMs <= 0 ? check : []));
    const verdicts = await this.#runBatch(due, options);
    for (const { name } of automationsOf(this.#deps.state.get(), "policy"))
      await this.#record(name, verdicts, options);
    for (const [{ id }, verdict] of verdicts) {
      const count = (this.#failures.get(id)?.count ?? 0) + 1;
      if (verdict.outcome === "allowed") this.#failures.delete(id);
      else this.#failures.set(id, { count, verdict });
    }
    if (schedule[0]) this.#controller.wakeAfter(Math.min(schedule[0].dueInMs, maxSleepMs));
  }

  /** Lists the distinct deployed checks, most overdue first. */
  #plan() {
    const state = this.#deps.state.get();
    const planned = new Map<string, { check: ImageCheck; dueInMs: number }>();
    for (const policy of automationsOf(state, "policy")) {
      const passed = new Map(policy.status?.passed);
      for (const check of listDeployedChecks(state, policy, this.#deps.hash))
        planned.getOrInsert(check.id, {
          check,
          dueInMs: this.#dueInMs(check, passed.get(check.id)),
        });
    }
    for (const id of this.#failures.keys()) if (!planned.has(id)) this.#failures.delete(id);
    return [...planned.values()].sort((a, b) => a.dueInMs - b.dueInMs);
  }

  #dueInMs(check: ImageCheck, passedAtMs = Number.NEGATIVE_INFINITY): number {
    const { id, kind, policy } = check;
    const nowMs = this.#deps.clock.now();
    const failure = this.#failures.get(id);
    if (!failure) return rescanMsOf(policy) - elapsedMs(passedAtMs, nowMs);
    // A deploy has since checked the image, so its finding is outdated.
    if (this.#deps.cache.hasPassed(check)) return 0;
    const isLasting = kind === "scanner" && failure.verdict.outcome === "denied";
    const retryMs = isLasting ? rescanMsOf(policy) : this.#retryMs(failure);
    return Math.min(retryMs, rescanMsOf(policy)) - elapsedMs(failure.verdict.atMs, nowMs);
  }

  #retryMs({ count, verdict }: Failure): number {
    const delayMs = backoffMs(count - 1, retryBackoff);
    if (verdict.outcome !== "denied") return delayMs;
    return Math.min(delayMs, this.#failures.size * unsignedRetryMs);
  }

  /** One at a time, which leaves capacity for deploys. */
  async #runBatch(due: readonly ImageCheck[], options: Abortable): Promise<Verdicts> {
    const { state, clock, cache } = this.#deps;
    // An edit may replace the scanner that this batch waits for.
    const edits = selectChanges(state, (now) =>
      automationsOf(now, "policy").map(({ generation }) => generation),
    );
    using unedited = abortOnChange([edits], options);
    const verdicts: Verdicts = new Map();
    const endMs = clock.monotonic() + batchMs;
    try {
      for (const check of due) {
        verdicts.set(check, await raceAbort(cache.get(check), unedited.signal));
        if (clock.monotonic() >= endMs) break;
      }
    } catch (error) {
      if (options.signal.aborted || !unedited.signal.aborted) throw error;
    }
    return verdicts;
  }

  async #record(name: string, verdicts: Verdicts, options: Abortable): Promise<void> {
    const { state, hash, clock, submit } = this.#deps;
    const policy = findAutomation(state.get(), "policy", name);
    if (!policy) return;
    const deployed = listDeployedChecks(state.get(), policy, hash);
    const latest = new Map<string, DatedVerdict>();
    // The status may lack an earlier failure, since it holds a limited number.
    for (const { id } of deployed) {
      const failure = this.#failures.get(id);
      if (failure) latest.set(id, failure.verdict);
    }
    for (const [check, verdict] of verdicts)
      if (check.policy.name === name) latest.set(check.id, verdict);
    const { passed = [], findings = [] } = policy.status ?? {};
    const results = mergeVerdicts({ passed, findings }, deployed, latest);
    if (sameValue(results, { passed, findings })) return;
    const status = { ...policy.status, ...results, scannedAtMs: clock.now() };
    const outcome = await submit(toUpdateCommand(policy, { status }), options);
    if (outcome.kind === "rejected") throw new Error(outcome.message);
  }
}
