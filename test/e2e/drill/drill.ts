// Runs a plan of routine operations on a cluster whose applications are in use.

import { setTimeout as sleep } from "node:timers/promises";
import type { Test } from "tap";
import { skein } from "../../../scripts/run.ts";
import { messageOf, raceAbort } from "../../../src/lib/index.ts";
import { WaitTimeoutError } from "../../until.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { Application } from "./application.ts";
import { isCausedBy } from "./checker.ts";
import { DrillCluster } from "./cluster.ts";
import { ComposeDeployer, type DirectDeployer, HelmDeployer } from "./deployers.ts";
import { GitDeployer } from "./git-deployer.ts";
import { NodeOperations } from "./node-operations.ts";
import { Observer, receiver } from "./observer.ts";
import { describeStep, type Operation, type Plan, type Step } from "./plan.ts";
import { type Format, formats } from "./release.ts";

/**
 * Resolves with the report of the first violation, or with undefined if there is none. It throws if
 * the cluster cannot be set up.
 */
export async function runDrill(t: Test, plan: Plan, program = skein): Promise<string | undefined> {
  const cluster = await DrillCluster.start(t, program);
  using observer = new Observer(cluster.storage);
  const drill = new Drill(cluster, observer, plan);
  const begun: string[] = [];
  const run = async (title: string, work: () => Promise<void>) => {
    begun.push(`${new Date().toISOString()} ${title}`);
    t.comment(begun.at(-1));
    await raceAbort(work(), observer.signal);
    observer.signal.throwIfAborted();
  };
  try {
    await run("install", () => drill.install());
    for (const step of plan.steps) await run(describeStep(step), () => drill.runStep(step));
    await run("correct all mistakes, and restore both backups", () => drill.finish());
    t.comment(JSON.stringify(observer.checker.totals));
    return undefined;
  } catch (error) {
    observer.fail(error);
    if (error instanceof WaitTimeoutError) t.comment(error.details);
    for (const words of [
      "status",
      "ps --all",
      "volume ls",
      "backup --status",
      "source ls",
      "events --since 3m",
    ])
      t.comment((await cluster.storage.trySkein(words)).stdout);
    const report = [messageOf(observer.signal.reason), plan.name, ...begun].join("\n");
    t.comment(report);
    return report;
  }
}

class Drill {
  readonly #cluster: DrillCluster;
  readonly #observer: Observer;
  readonly #applications: Record<Format, Application>;
  readonly #nodes: NodeOperations;

  constructor(cluster: DrillCluster, observer: Observer, { databaseKind, fromGit }: Plan) {
    this.#cluster = cluster;
    this.#observer = observer;
    const whenAllServe = () => observer.until(() => this.#findDifference());
    this.#nodes = new NodeOperations(cluster, observer, whenAllServe);
    const create = (format: Format, direct: DirectDeployer) => {
      const deployer =
        format === fromGit ? new GitDeployer(format, cluster, observer, direct) : direct;
      return new Application(format, cluster, deployer, observer);
    };
    this.#applications = {
      compose: create("compose", new ComposeDeployer(cluster)),
      helm: create("helm", new HelmDeployer(cluster, databaseKind)),
    };
  }

  async install(): Promise<void> {
    await this.#cluster.storage.skein(`notify add ops http://${receiver.host}:${receiver.port}/`);
    for (const format of formats) await this.#applications[format].install();
    await this.#settle();
    this.#observer.startChecking();
  }

  /** What an operation may cost ends when the cluster has settled after its step. */
  async runStep(operations: Step): Promise<void> {
    using step = new DisposableStack();
    const { avoided } = this.#cluster.storage;
    // Nobody sends commands to a daemon that they are restarting.
    for (const operation of operations)
      if (operation.kind === "daemon restart" || operation.kind === "reboot")
        avoided.add(operation.node);
    step.defer(() => avoided.clear());
    await Promise.all(
      operations.map(async (operation) => {
        await sleep(operation.delayMs ?? 0, undefined, { signal: this.#observer.signal });
        await this.#run(step, operation);
      }),
    );
    await this.#settle();
    const holders = await this.#cluster.listAddressHolders();
    if (holders.length !== 1) throw new Error(`${holders.length} nodes hold the floating address`);
    for (const format of formats) {
      const atMs = Date.now();
      const rows = await this.#query(format, "select id from commits");
      const ids = new Set(rows.split("\n").map(Number));
      this.#observer.record({ kind: "rows", format, atMs, ids });
    }
  }

  /** Afterwards jobs must still run, and every notification must be resolved. */
  async finish(): Promise<void> {
    const broken = formats.filter((format) => this.#applications[format].broken);
    await this.runStep(broken.map((format) => ({ kind: "rollback", format })));
    const from = new Date().toISOString();
    await this.runStep(formats.map((format) => ({ kind: "namespace restore", format })));
    await this.#observer.until(async () => {
      // A notification does not say whether a node's warning is only that of a slow disk.
      const firing = this.#observer
        .recent("notifications")
        .flatMap(({ alerts }) => alerts)
        .find(({ reason }) => reason !== "node_warning");
      if (firing) return `the notification ${firing.reason} for ${firing.object} is not resolved`;
      for (const format of formats) {
        const runs = await this.#query(format, `select count(*) from runs where at > '${from}'`);
        if (runs === "0") return `the cron job of ${format} has not run again`;
      }
      return undefined;
    });
  }

  async #run(step: DisposableStack, operation: Operation): Promise<void> {
    switch (operation.kind) {
      case "update": {
        const { format, component, mistake } = operation;
        if (mistake) return await this.#applications[format].updateBadly(step, component, mistake);
        return await this.#applications[format].update(step, component);
      }
      case "rollback":
        return await this.#applications[operation.format].rollBack(step);
      case "down and up":
        return await this.#applications[operation.format].removeAndInstall(step);
      case "namespace restore":
        return await this.#applications[operation.format].deleteAndRestore(step);
      case "scale":
        return await this.#applications[operation.format].scale(operation.replicas);
      case "skein node drain":
        return await this.#nodes.drain(step, operation.node);
      case "kubectl drain":
        return await this.#nodes.drainWithKubectl(step, operation.node);
      case "daemon restart":
        return await this.#nodes.restartDaemon(step, operation.node);
      case "slow daemon restart":
        return await this.#nodes.restartPrimariesSlowly(step);
      case "reboot":
        return await this.#nodes.reboot(step, operation.node);
      case "power loss":
        return await this.#nodes.cutPower(step, operation.node);
      case "full engine disk":
        return await this.#nodes.fillEngineDisk(step, operation.node);
      case "upgrade":
        return await this.#nodes.upgrade(step);
      case "key rotation":
        return await this.#cluster.rotateKey();
    }
  }

  async #settle(): Promise<void> {
    await this.#observer.until(
      () => this.#findDifference() ?? this.#findUnprotectedVolume() ?? this.#findStaleAlert(),
    );
  }

  #findDifference(): string | undefined {
    return formats.map((format) => this.#applications[format].findDifference()).find(Boolean);
  }

  #findUnprotectedVolume(): string | undefined {
    const views = this.#observer.recent("volumes");
    if (!this.#observer.coversAllNodes(views)) return "not every daemon responds";
    const volume = views.flatMap((view) => view.volumes).find(({ state }) => state !== "protected");
    return volume && `${volume.name} is ${volume.state}: ${volume.cause}`;
  }

  #findStaleAlert(): string | undefined {
    const broken = formats.flatMap((format) => this.#applications[format].broken ?? []);
    const stale = this.#observer
      .recent("alerts")
      .flatMap(({ alerts }) => alerts)
      .find((alert) => !broken.some((workload) => isCausedBy(workload, alert)));
    return stale && `the alert ${stale.reason} for ${stale.object} remains: ${stale.cause}`;
  }

  async #query(format: Format, sql: string): Promise<string> {
    const { hosts, target } = this.#cluster.storage;
    const args = ["exec", `${format}/db`, "psql", "-XAtc", sql];
    return outputOf(args, await hosts.skein(target, ...args));
  }
}
