// Checks how a round of deploys ends, by comparing the running containers with the deployed files.
// From the record of a release it takes only what users are told: its outcome and its exceptions.

import type { Release } from "../../src/model/state/releases/release-record.ts";
import type { Deploy, Side } from "./deploy.ts";
import { describeRun } from "./programs.ts";
import { routePathOf, versionOf } from "./project.ts";
import { describeSide, type ReleaseScenario } from "./scenario.ts";

export class OutcomeChecker {
  readonly #scenario: ReleaseScenario;
  /** What ran when the round began. */
  #before: Side = new Map();
  /** The services that an earlier round has left without one working version. */
  #unsettled: ReadonlySet<string> = new Set();
  #firstDeploy = 0;
  #firstRelease = 1;
  #beganAtMs = 0;

  constructor(scenario: ReleaseScenario) {
    this.#scenario = scenario;
  }

  get #deploys(): readonly Deploy[] {
    return this.#scenario.deploys.slice(this.#firstDeploy);
  }

  get #releases(): readonly Release[] {
    return this.#scenario.releases.filter(({ number }) => number >= this.#firstRelease);
  }

  /** Describes why the round has not ended as promised. That may still change. */
  findProblem(): string | undefined {
    const { releases, programs, project } = this.#scenario;
    const active = releases.find(({ outcome }) => outcome === "active");
    if (active !== undefined) return `liveness: a release is active: ${JSON.stringify(active)}`;
    const job = programs.running.values().find((run) => project.migrations.includes(run.service));
    if (job !== undefined) return `liveness: ${describeRun(job)} still runs`;
    if (this.#scenario.isRestoring) return "liveness: a restore has not ended";
    const fault = this.#findMixture() ?? this.#scenario.data.findUnreported();
    if (fault !== undefined) return fault;
    const last = this.#deploys.at(-1);
    if (last?.isRollback) {
      const isBack = this.#isOn(last.side, this.#listExempt(undefined));
      return isBack ? this.#findFalseException() : this.#describe("rollback", [last.side]);
    }
    const hasSucceeded = this.#releases.at(-1)?.outcome === "succeeded";
    if (last !== undefined && (hasSucceeded || this.#mustSucceed(last))) {
      const exempt = this.#mustSucceed(last) ? new Set<string>() : this.#listExempt(last);
      return this.#isOn(last.side, exempt) ? undefined : this.#describe("success", [last.side]);
    }
    const sides = [this.#before, ...this.#deploys.map(({ side }) => side)];
    const exempt = this.#listExempt(undefined);
    return sides.some((side) => this.#isOn(side, exempt))
      ? this.#findFalseException()
      : this.#describe("one side", sides);
  }

  /** Whether a release waits, while a service that it may need is broken and no part of it. */
  awaitsRepair(): boolean {
    const { releases, project, deploys } = this.#scenario;
    const active = releases.find(({ outcome }) => outcome === "active");
    if (active === undefined) return false;
    const specs = deploys.at(-1)?.specs ?? [];
    const waiting = specs.filter(({ name }) =>
      active.members.some((member) => member.name === name && !member.isDone),
    );
    const needed = waiting.flatMap(({ name, dependsOn = [] }) => [
      ...dependsOn.map(({ service }) => service),
      ...(project.storeMembers.includes(name) ? project.storeMembers : []),
    ]);
    return needed.some(
      (name) =>
        this.#unsettled.has(name) &&
        !active.members.some((member) => member.name === name) &&
        specs.some((spec) => spec.name === name && project.flawOf(name, spec.template)),
    );
  }

  beginRound(): void {
    const { project, programs, deploys, releases, context } = this.#scenario;
    for (const { outcome, members } of this.#releases) {
      context.count(`release ${outcome}`);
      for (const { exception } of members) if (exception) context.count(`exception: ${exception}`);
    }
    const before = new Map<string, string>();
    const unsettled = new Set<string>();
    const exempt = this.#listExempt(undefined);
    for (const name of project.servers) {
      const version = programs.runningOf(name)[0]?.version;
      if (version !== undefined) before.set(name, version);
      const isCurrent = this.#runs(name, deploys.at(-1)?.side.get(name));
      if ((exempt.has(name) || this.#hasNeverWorked(name)) && !isCurrent) unsettled.add(name);
    }
    this.#before = before;
    this.#unsettled = unsettled;
    this.#firstDeploy = deploys.length;
    this.#firstRelease = (releases.at(-1)?.number ?? 0) + 1;
    this.#beganAtMs = context.now;
  }

  /** Whether nothing could have made the last deploy fail. */
  #mustSucceed(last: Deploy): boolean {
    const { project, harmEndsAtMs } = this.#scenario;
    const hasFlaw = ({ specs }: Deploy, among: (name: string) => boolean) =>
      specs.some(({ name, template }) => among(name) && project.flawOf(name, template));
    // A release fails with a migration that was running when it began.
    const isMigration = (name: string) => project.migrations.includes(name);
    return (
      harmEndsAtMs < this.#beganAtMs &&
      !hasFlaw(last, () => true) &&
      !this.#deploys.some((deploy) => hasFlaw(deploy, isMigration))
    );
  }

  /** The services that a release names. After `succeeded`, only those that it has not deployed. */
  #listExempt(succeeded: Deploy | undefined): ReadonlySet<string> {
    const exempt = new Set(this.#unsettled);
    for (const { members, outcome, failedService } of this.#releases) {
      for (const { name, exception } of members) if (exception) exempt.add(name);
      if (outcome === "failed" && failedService !== undefined) exempt.add(failedService);
    }
    const { project } = this.#scenario;
    for (const { name, template } of succeeded?.specs ?? [])
      if (project.flawOf(name, template) === undefined) exempt.delete(name);
    return exempt;
  }

  /** Every service has the route that its template was deployed with, and a stopped one has none. */
  #findMixture(): string | undefined {
    const { cluster, project, certificateContent } = this.#scenario;
    const exempt = this.#listExempt(undefined);
    for (const { spec } of cluster.state.services.values()) {
      const version = versionOf(spec.template);
      if (spec.ingress.some(({ https }) => https) && version !== certificateContent)
        return `one side: ${version} has the certificate of ${certificateContent}`;
      if (!project.servers.includes(spec.name) || exempt.has(spec.name)) continue;
      const paths = spec.ingress.map(({ path }) => path).join();
      const expected = spec.isStopped ? "" : routePathOf(spec.template.environment["CONFIG"] ?? "");
      if (paths !== expected)
        return `one side: ${spec.name} has the route "${paths}", not "${expected}"`;
    }
    return undefined;
  }

  #findFalseException(): string | undefined {
    const { project } = this.#scenario;
    const members = this.#releases.flatMap((release) => release.members);
    const holdsStore = members.some(
      ({ name, exception }) =>
        project.storeMembers.includes(name) && exception !== undefined && exception !== "store",
    );
    for (const { name, exception } of members) {
      const isJustified =
        exception === undefined ||
        (exception === "taken" && members.some((each) => each.exception === "failure_action")) ||
        (exception === "store" && project.storeMembers.includes(name) && holdsStore) ||
        (exception === "database" && project.isDatabase(name)) ||
        (exception === "failure_action" && project.entries.get(name)?.failureAction !== "rollback");
      if (!isJustified) return `one side: ${name} has no reason for the exception ${exception}`;
    }
    return undefined;
  }

  #isOn(side: Side, exempt: ReadonlySet<string>): boolean {
    const { servers } = this.#scenario.project;
    return servers.every(
      (name) =>
        exempt.has(name) ||
        this.#runs(name, side.get(name)) ||
        (side.has(name) && this.#hasNeverWorked(name)),
    );
  }

  /** A service that was added with a flaw has no other side. */
  #hasNeverWorked(name: string): boolean {
    const { deploys, project } = this.#scenario;
    return deploys
      .flatMap(({ specs }) => specs.filter((spec) => spec.name === name))
      .every(({ template }) => project.flawOf(name, template) !== undefined);
  }

  /** Whether all replicas serve with one version. Without a version, none may run. */
  #runs(name: string, version: string | undefined): boolean {
    const { programs, project } = this.#scenario;
    const runs = programs.runningOf(name);
    const replicas = version === undefined ? 0 : project.entries.get(name)?.replicas;
    return (
      runs.length === replicas &&
      runs.every((run) => run.version === version && programs.serves(run))
    );
  }

  #describe(section: string, sides: readonly Side[]): string {
    const running = [...this.#scenario.programs.running].map(describeRun).sort();
    return [
      `${section}: the containers are ${running.join(", ")}`,
      ...sides.map((side) => `expected ${describeSide(side)}`),
      ...this.#releases.map((release) => JSON.stringify(release)),
    ].join("\n");
  }
}
