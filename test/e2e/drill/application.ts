// One installation of the application: its operations, and what its users should see after them.

import { isAbout, type Workload } from "./checker.ts";
import type { DrillCluster } from "./cluster.ts";
import { type Cost, costs } from "./costs.ts";
import type { Deployer } from "./deployers.ts";
import type { Observer } from "./observer.ts";
import {
  type Component,
  type Format,
  hasRows,
  initialReplicas,
  isNeverReady,
  type Mistake,
  type Release,
} from "./release.ts";

const unready = ["unhealthy", "not_listening", "start_slow", "update_stalled"];

/** The alerts that report a mistake, besides that of an automatic rollback. */
const alertReasons: Record<Mistake, readonly string[]> = {
  "missing image": ["image_unavailable"],
  "too large": ["no_place"],
  "never ready": unready,
  "volume switch": unready,
  "missing secret": ["start_failed", "dependency"],
  "failing job": ["job_failed"],
};

/** A mistake that was accepted. It stays through other operations, until the next deploy. */
type Breakage = {
  readonly workload: Workload;
  readonly mistake: Mistake;
  readonly endMayAlert: () => void;
  endMustAlert?: () => void;
};

export class Application {
  readonly format: Format;
  readonly #cluster: DrillCluster;
  readonly #deployer: Deployer;
  readonly #observer: Observer;
  #lastVersion = 1;
  #replicas = initialReplicas;
  /** The release that must serve. */
  #working: Release = { web: { number: 1 }, db: { number: 1 }, cron: { number: 1 } };
  #previous: { readonly release: Release; readonly component: Component } | undefined;
  #breakage: Breakage | undefined;

  constructor(format: Format, cluster: DrillCluster, deployer: Deployer, observer: Observer) {
    this.format = format;
    this.#cluster = cluster;
    this.#deployer = deployer;
    this.#observer = observer;
  }

  get broken(): Workload | undefined {
    return this.#breakage?.workload;
  }

  async install(): Promise<void> {
    await this.#deployer.install(this.#working, this.#replicas);
  }

  async scale(replicas: number): Promise<void> {
    this.#replicas = replicas;
    const repeated = this.#deployer.scalesByDeploy ? this.#breakage : undefined;
    repeated?.endMustAlert?.();
    await this.#deployer.scale(replicas);
    if (repeated === undefined) return;
    await this.#whenReported(repeated.workload, repeated.mistake);
    this.#requireAlert();
  }

  /** `step` is disposed when the cluster has settled. */
  async update(step: DisposableStack, component: Component): Promise<void> {
    if (component === "db") this.#allow(step, costs["replacing a database"]);
    this.#endBreakage(step);
    this.#previous = { release: this.#working, component };
    this.#working = this.#nextRelease(component);
    await this.#deployer.deploy(this.#working, this.#replicas);
  }

  /** The mistake must be refused, or reported by every node. */
  async updateBadly(step: DisposableStack, component: Component, mistake: Mistake): Promise<void> {
    const stopsDatabase = component === "db" && isNeverReady(mistake);
    if (stopsDatabase) this.#allow(step, costs["a database that never becomes ready"]);
    const workload = { format: this.format, component };
    const endMayAlert = this.#observer.begin({ kind: "may alert", workload, fromMs: Date.now() });
    this.#breakage?.endMustAlert?.();
    const release = this.#nextRelease(component, mistake);
    if (await this.#deployer.deploy(release, this.#replicas)) {
      this.#endBreakage(step);
      this.#breakage = { workload, mistake, endMayAlert };
      await this.#whenReported(workload, mistake);
    } else {
      step.defer(endMayAlert);
    }
    this.#requireAlert();
    if (stopsDatabase) await this.rollBack(step);
  }

  /** Its backups must go on while it is down. */
  async removeAndInstall(step: DisposableStack): Promise<void> {
    this.#allow(step, costs["removing an application"]);
    this.#endBreakage(step);
    this.#previous = undefined;
    await this.#deployer.remove();
    await this.#awaitBackup();
    await this.install();
  }

  /** Deletes the namespace with its data, and restores it from its last backup. */
  async deleteAndRestore(step: DisposableStack): Promise<void> {
    if (this.broken) await this.rollBack(step);
    await this.#observer.until(() => this.findDifference());
    // A backup has no earlier revisions.
    this.#previous = undefined;
    await this.#cluster.storage.skein("backup --now");
    const backupAtMs = await this.#awaitBackup(0);
    this.#allow(step, costs["deleting and restoring a namespace"]);
    await this.#deployer.destroy();
    await this.#observer.until(() => {
      // As with Compose, `down -v` leaves a volume that the services no longer mount.
      const left = this.#volumes.find((each) => this.format === "helm" || hasRows("compose", each));
      return left && `${left.name} remains`;
    });
    this.#observer.checker.forgetRowsSince(this.format, backupAtMs);
    await this.#deployer.restore();
    await this.#awaitBackup();
  }

  /** Takes back the mistake if there is one, and otherwise the last good update, if any. */
  async rollBack(step: DisposableStack): Promise<void> {
    const target = this.broken ? { ...this.broken, release: this.#working } : this.#previous;
    if (target === undefined) return;
    if (target.release.db !== this.#working.db) this.#allow(step, costs["replacing a database"]);
    this.#endBreakage(step);
    this.#previous = undefined;
    this.#working = target.release;
    await this.#deployer.rollBack(target.release, target.component, this.#replicas);
  }

  /** Says how the last responses differ from what was declared, if they do. */
  findDifference(): string | undefined {
    const { web, db } = this.#working;
    const isOwn = ({ format }: { format: Format }) => format === this.format;
    const requests = this.#observer.recent("request").filter(isOwn);
    const commits = this.#observer.recent("commit").filter(isOwn);
    const wrong =
      requests.find(({ version }) => version !== web.number) ??
      commits.find(({ version }) => version !== db.number);
    if (wrong) return `expected web ${web.number} and db ${db.number}: ${JSON.stringify(wrong)}`;
    if (![requests, commits].every((seen) => this.#observer.coversAllAddresses(seen)))
      return `${this.format} does not respond on every address`;
    const serving = new Set(requests.map(({ replica }) => replica)).size;
    if (serving === this.#replicas) return undefined;
    return `${serving} of ${this.#replicas} web replicas of ${this.format} serve`;
  }

  get #volumes() {
    const volumes = this.#observer.recent("volumes").at(-1)?.volumes ?? [];
    return volumes.filter(({ namespace }) => namespace === this.format);
  }

  /** Waits for a backup of later data than `sinceMs`, and returns the time of that data. */
  async #awaitBackup(sinceMs = Date.now()): Promise<number> {
    let atMs = 0;
    await this.#observer.until(() => {
      const volume = this.#volumes.find((each) => hasRows(this.format, each));
      atMs = Date.parse(volume?.backup?.lastAt ?? "");
      return atMs > sinceMs ? undefined : `${this.format} has no new backup`;
    });
    return atMs;
  }

  #nextRelease(component: Component, mistake?: Mistake): Release {
    this.#lastVersion += 1;
    return { ...this.#working, [component]: { number: this.#lastVersion, mistake } };
  }

  #allow(step: DisposableStack, cost: Cost): void {
    const affected = [this.format];
    step.defer(this.#observer.begin({ kind: "cost", cost, affected, fromMs: Date.now() }));
  }

  async #whenReported(workload: Workload, mistake: Mistake): Promise<void> {
    const reasons = [...alertReasons[mistake], "update_rolled_back"];
    await this.#observer.until(() => {
      const views = this.#observer.recent("alerts");
      const isReported = views.every(({ alerts }) =>
        alerts.some((alert) => isAbout(workload, alert) && reasons.includes(alert.reason)),
      );
      if (isReported && this.#observer.coversAllNodes(views)) return undefined;
      return `not every node reports "${mistake}" of ${this.format}/${workload.component}`;
    });
  }

  #requireAlert(): void {
    if (this.#breakage === undefined) return;
    const { workload } = this.#breakage;
    const period = { kind: "must alert", workload, fromMs: Date.now() } as const;
    this.#breakage.endMustAlert = this.#observer.begin(period);
  }

  /** Its alert may end from now on, and must have ended with the step. */
  #endBreakage(step: DisposableStack): void {
    if (this.#breakage === undefined) return;
    this.#breakage.endMustAlert?.();
    step.defer(this.#breakage.endMayAlert);
    this.#breakage = undefined;
  }
}
