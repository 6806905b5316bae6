// Checks each start and stop of a container. It reads nothing from the cluster's state.

import { maxDelayMs, type StorageContext } from "../storage/context.ts";
import type { Deploy } from "./deploy.ts";
import { describeRun, type Programs, type Run, type RunObserver } from "./programs.ts";
import type { Project } from "./project.ts";

type Scenario = {
  readonly context: StorageContext;
  readonly project: Project;
  readonly programs: Programs;
  readonly deploys: readonly Deploy[];
  /** A restore stops all members of a store together. */
  readonly isRestoring: boolean;
  mayBeLost(run: Run): boolean;
  wasDisturbed(service: string): boolean;
};

/** One interval of the health check, and the delays of its report and of the leader's entry. */
const healthDelayMs = 2_000 + 3 * maxDelayMs;

export class SafetyChecker implements RunObserver {
  readonly #scenario: Scenario;
  /** The last run of each store member that Skein stopped while it served. */
  readonly #stoppedMembers = new Map<string, Run>();

  constructor(scenario: Scenario) {
    this.#scenario = scenario;
  }

  onStart(run: Run): void {
    const { project } = this.#scenario;
    if (project.migrations.includes(run.service)) this.#checkOverlap(run);
    else if (project.entries.get(run.service)?.repository === "app") this.#checkSchema(run);
    this.#checkDependencies(run);
  }

  onStop(run: Run): void {
    const { project, programs } = this.#scenario;
    if (project.migrations.includes(run.service) && !this.#scenario.mayBeLost(run))
      this.#fail("killed migration", `${describeRun(run)} was stopped`);
    const takesTurns = project.storeMembers.includes(run.service) && !this.#scenario.isRestoring;
    if (takesTurns && programs.serves(run)) this.#checkTurn(run);
  }

  #checkOverlap(run: Run): void {
    const { project, programs } = this.#scenario;
    for (const other of programs.running) {
      if (!project.migrations.includes(other.service)) continue;
      if (this.#scenario.mayBeLost(other) || this.#scenario.mayBeLost(run)) continue;
      this.#fail("overlap", `${describeRun(run)} started beside ${describeRun(other)}`);
    }
  }

  /** A migration of a later version includes those of the earlier ones. */
  #checkSchema(run: Run): void {
    const { project, programs } = this.#scenario;
    for (const job of project.migrations) {
      const hasMigrated = programs.runs.some(
        ({ service, tag, exitCode }) => service === job && tag >= run.tag && exitCode === 0,
      );
      if (!hasMigrated) this.#fail("order", `${describeRun(run)} started before ${job} succeeded`);
    }
  }

  /** A version starts only after its dependencies were healthy at versions deployed with it or later. */
  #checkDependencies(run: Run): void {
    const { deploys, programs, context } = this.#scenario;
    const first = deploys.findIndex(({ side }) => side.get(run.service) === run.version);
    const spec = deploys[first]?.specs.find(({ name }) => name === run.service);
    for (const { service, condition } of spec?.dependsOn ?? []) {
      if (condition !== "healthy") continue;
      const versions = deploys.slice(first).map(({ side }) => side.get(service));
      const wasHealthy = programs.runs.some(
        (other) =>
          other.service === service &&
          versions.includes(other.version) &&
          other.readyAtMs <= (other.endedAtMs ?? context.now),
      );
      if (!wasHealthy)
        this.#fail("dependency", `${describeRun(run)} started before ${service} was updated`);
    }
  }

  #checkTurn(run: Run): void {
    const { project, programs } = this.#scenario;
    const peers = project.storeMembers.filter((name) => name !== run.service);
    const stopped = peers.flatMap((name) => this.#findStillStopped(name) ?? []);
    this.#stoppedMembers.set(run.service, run);
    this.#scenario.context.count("turn of a store member");
    const isMissing = (name: string) =>
      !programs.runningOf(name).some((each) => programs.serves(each)) ||
      this.#scenario.wasDisturbed(name);
    // Without a majority the store is down anyway, and its repair must not wait.
    const [other] = stopped;
    if (other === undefined || peers.every(isMissing)) return;
    // After a power loss, the leader hears of a member's health only some seconds after its start.
    const isBooting = this.#scenario.context.now - run.readyAtMs < healthDelayMs;
    if (isBooting && this.#scenario.wasDisturbed(run.service)) return;
    this.#fail("turns", `${describeRun(run)} was stopped before ${other.service} served again`);
  }

  #findStillStopped(member: string): Run | undefined {
    const { programs, context } = this.#scenario;
    const stopped = this.#stoppedMembers.get(member);
    if (stopped === undefined) return undefined;
    const hasReturned = programs.runs.some(
      (run) =>
        run.service === member &&
        run.startedAtMs > stopped.startedAtMs &&
        run.flaw === undefined &&
        run.readyAtMs <= (run.endedAtMs ?? context.now),
    );
    return hasReturned ? undefined : stopped;
  }

  #fail(section: string, text: string): void {
    this.#scenario.context.time.reportViolation(`${section}: ${text}`);
  }
}
