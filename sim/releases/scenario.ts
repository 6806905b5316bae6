// The cluster, project and operator of one run of the release simulation.

import { assert, type ServiceKey } from "../../src/lib/index.ts";
import {
  type Command,
  findStoredValue,
  findValueVersion,
  lastVersion,
} from "../../src/model/state/index.ts";
import { planRollback } from "../../src/model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../src/model/state/releases/release.ts";
import type { Release } from "../../src/model/state/releases/release-record.ts";
import { listReruns } from "../../src/model/state/reruns.ts";
import type { VersionReference } from "../../src/model/state/secrets/stored-values.ts";
import {
  spec as backupSpec,
  secret,
  update,
} from "../../test/automation/cluster-backup/fixtures.ts";
import { StorageCluster, type StorageHost } from "../storage/cluster.ts";
import type { StorageContext } from "../storage/context.ts";
import { Data } from "./data.ts";
import type { Deploy, Side } from "./deploy.ts";
import { Programs, type Run } from "./programs.ts";
import { certificate, namespace, Project, versionOf } from "./project.ts";
import { Restores } from "./restores.ts";
import { SafetyChecker } from "./safety-checker.ts";

type Outage = { readonly host: StorageHost; readonly fromMs: number; readonly untilMs: number };

/** A shorter outage ends before the scheduler gives up the node's tasks. */
const minLossMs = 6_000;
/** How long the leader may act on an outage after it has ended. */
const aftermathMs = 10_000;

export class ReleaseScenario {
  readonly context: StorageContext;
  readonly cluster: StorageCluster;
  readonly project: Project;
  readonly programs: Programs;
  readonly data = new Data(this);
  readonly restores = new Restores(this);
  /** Oldest first. */
  readonly deploys: Deploy[] = [];
  /** When the last fault ends. */
  faultsEndAtMs = 0;
  /** When the last fault ends that can make a sound release fail. */
  harmEndsAtMs = -Infinity;
  readonly #outages: Outage[] = [];

  constructor(context: StorageContext, directory: string) {
    this.context = context;
    this.project = new Project(context);
    const programs = new Programs(context, this.project);
    this.programs = programs;
    programs.observers.push(new SafetyChecker(this), this.data);
    this.cluster = new StorageCluster(
      context,
      {
        onMounted: () => undefined,
        onDelete: () => undefined,
        onCommitted: () => undefined,
        onPrestart: (_host, request) => {
          programs.checkStart(request);
          return new DisposableStack();
        },
        onStarted: (name, process) => {
          const host = this.cluster.hosts.find((each) => each.name === name);
          if (host !== undefined) programs.start(host, process);
        },
        dataNodesFor: (process) => this.data.dataNodesFor(process),
        passesHealthCheck: (request) => programs.isHealthy(request),
      },
      directory,
    );
    for (const host of this.cluster.hosts) programs.watch(host);
  }

  get releases(): readonly Release[] {
    return releasesOf(this.cluster.state, namespace);
  }

  get isRestoring(): boolean {
    return this.cluster.state.restores !== undefined;
  }

  /** Forms the cluster. Half of the seeds back up its data. */
  bootstrap(): void {
    this.cluster.bootstrap();
    if (this.context.chance(0.5)) return;
    const body = { kind: "sealed", key: "", box: "" } as const;
    const isOn =
      this.cluster.commit({ kind: "put_value", value: secret, version: 1, body, nowMs: 0 }) &&
      this.cluster.commit(update({ kind: "configure", spec: backupSpec, data: { isOn: true } }));
    assert(isOn, "backups can be turned on");
  }

  tickEverySecond(): void {
    this.cluster.tick();
    this.data.write();
    this.restores.advance();
    this.context.after(1_000, () => this.tickEverySecond());
  }

  /** `skein up --remove-orphans` */
  up(restart: readonly ServiceKey[] = []): void {
    const { cluster, project } = this;
    const specs = project.compile();
    const side = new Map(specs.map(({ name, template }) => [name, versionOf(template)]));
    this.context.trace.line(() => `operator: UP ${describeSide(side)} ${restart.join(" ")}`);
    const remove = [...cluster.state.services]
      .filter(([, { spec }]) => !side.has(spec.name))
      .map(([key]) => key);
    const rerun = listReruns(cluster.state, specs, "finished");
    const nowMs = cluster.wallMs;
    const values = this.#stageCertificate(side.get("web"));
    const command = { kind: "put_services", specs, restart, rerun, remove, values, nowMs } as const;
    this.#submit(command, { specs, side });
  }

  #stageCertificate(box: string | undefined): readonly VersionReference[] {
    const { cluster } = this;
    if (box === undefined || box === this.certificateContent) return [];
    const version = lastVersion(findStoredValue(cluster.state, certificate)) + 1;
    const body = { kind: "sealed", key: "", box } as const;
    cluster.commit({
      kind: "put_value",
      value: certificate,
      version,
      body,
      isStaged: true,
      nowMs: 0,
    });
    return [{ ...certificate, version }];
  }

  get certificateContent(): string | undefined {
    const body = findValueVersion(this.cluster.state, certificate)?.body;
    return body?.kind === "sealed" ? body.box : undefined;
  }

  #submit(command: Command, deploy: Omit<Deploy, "release">): void {
    if (!this.cluster.commit(command)) throw new Error("liveness: a deploy was refused");
    this.deploys.push({ ...deploy, release: this.releases.at(-1)?.number ?? 0 });
  }

  /** `skein rollback`. Returns false if there is nothing to roll back. */
  rollBack(to: number | undefined): boolean {
    const { cluster } = this;
    const plan = planRollback(cluster.state, { namespace, to, nowMs: cluster.wallMs });
    if (plan.kind !== "ready" || plan.command === undefined) return false;
    this.context.trace.line(() => `operator: ROLLBACK to release ${plan.target}`);
    this.#submit(plan.command, { ...this.#findDeploy(plan.target), isRollback: true });
    return true;
  }

  onDataRollback(target: number): void {
    const release = this.releases.at(-1)?.number ?? 0;
    this.deploys.push({ ...this.#findDeploy(target), isRollback: true, release });
  }

  #findDeploy(number: number): Deploy {
    const deploy = this.deploys.find(({ release }) => release === number);
    assert(deploy !== undefined, "the operator has made every release");
    return deploy;
  }

  /** Runs `end` after a fault of `ms`. */
  endFault(ms: number, end: () => void): void {
    this.faultsEndAtMs = Math.max(this.faultsEndAtMs, this.context.now + ms);
    this.context.after(ms, end);
  }

  /** Records that a host is unreachable from now on. Outages that touch count as one. */
  addOutage(host: StorageHost, ms: number): void {
    const { now } = this.context;
    const earlier = this.#outages.findLast((each) => each.host === host);
    const fromMs = earlier && now < earlier.untilMs + aftermathMs ? earlier.fromMs : now;
    this.#outages.push({ host, fromMs, untilMs: Math.max(now + ms, earlier?.untilMs ?? 0) });
    if (now + ms - fromMs >= minLossMs) this.harm(ms + aftermathMs);
  }

  harm(ms: number): void {
    this.harmEndsAtMs = Math.max(this.harmEndsAtMs, this.context.now + ms);
  }

  /** Whether the leader may have given up a run, because its node was away for too long. */
  mayBeLost({ host, startedAtMs }: Run): boolean {
    return this.#outages.some(
      ({ host: away, fromMs, untilMs }) =>
        away === host && untilMs - fromMs >= minLossMs && untilMs + aftermathMs > startedAtMs,
    );
  }

  /** Whether a service's node has been away so recently that the leader may take it for down. */
  wasDisturbed(service: string): boolean {
    const { now } = this.context;
    const host = this.programs.runs.findLast((run) => run.service === service)?.host;
    return this.#outages.some((each) => each.host === host && now < each.untilMs + aftermathMs);
  }
}

export function describeSide(side: Side): string {
  return [...side].map(([name, version]) => `${name}=${version}`).join(" ");
}
