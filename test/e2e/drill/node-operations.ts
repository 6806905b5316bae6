// The operations on nodes: drains, restarts, reboots, power losses and upgrades.

import { setTimeout as sleep } from "node:timers/promises";
import type { DrillCluster } from "./cluster.ts";
import { type Cost, costs } from "./costs.ts";
import type { Observer } from "./observer.ts";
import { type Format, formats, hasRows, maxLossMs } from "./release.ts";

const drainTimeout = "5m";
/** Longer than the ordinary lease of either database, and than `primary_down` waits for a restart. */
const slowRestartMs = 50_000;

/** Each `step` is disposed when the cluster has settled. */
export class NodeOperations {
  readonly #cluster: DrillCluster;
  readonly #observer: Observer;
  readonly #whenAllServe: () => Promise<void>;

  /** `whenAllServe` resolves once the applications respond as declared. */
  constructor(cluster: DrillCluster, observer: Observer, whenAllServe: () => Promise<void>) {
    this.#cluster = cluster;
    this.#observer = observer;
    this.#whenAllServe = whenAllServe;
  }

  async drain(step: DisposableStack, node: number): Promise<void> {
    await this.#allowToLeave(step, node, costs["draining a node"]);
    await this.#cluster.storage.skein(`node drain m${node} --wait ${drainTimeout}`);
    await this.#whenAllServe();
    await this.#cluster.storage.skein(`node resume m${node}`);
  }

  async drainWithKubectl(step: DisposableStack, node: number): Promise<void> {
    await this.#allowToLeave(step, node, costs["draining a node"]);
    await this.#cluster.kubectl(`drain m${node} --timeout=${drainTimeout}`);
    await this.#whenAllServe();
    await this.#cluster.kubectl(`uncordon m${node}`);
  }

  async restartDaemon(step: DisposableStack, node: number): Promise<void> {
    this.#allow(step, costs["restarting a daemon"], []);
    await this.#restartAfter(node, 0);
  }

  /** Restarts each daemon that has a database. It may cost no more than a quick restart. */
  async restartPrimariesSlowly(step: DisposableStack): Promise<void> {
    this.#allow(step, costs["restarting a daemon"], []);
    const primaries = new Set((await this.#listVolumes()).map(({ primary }) => primary));
    const nodes = [...this.#cluster.storage.running].filter((node) => primaries.has(`m${node}`));
    if (nodes.length === 0) throw new Error("no node has a database");
    for (const node of nodes) {
      await this.#restartAfter(node, slowRestartMs);
      await this.#whenAllServe();
    }
  }

  /** The test hosts have no systemd, so this runs what Skein's units would. */
  async reboot(step: DisposableStack, node: number): Promise<void> {
    await this.#allowToLeave(step, node, costs["rebooting a node"]);
    await this.#cluster.prepareShutdown(node);
    await this.#whileOff(node, async () => {
      await this.#cluster.storage.hosts.signalDaemon(node, "SIGTERM");
      await this.#cluster.storage.cutPower(node);
    });
  }

  async cutPower(step: DisposableStack, node: number): Promise<void> {
    const affected = await this.#allowToLeave(step, node, costs["losing a node"]);
    await this.#whileOff(node, async () => {
      await this.#cluster.storage.cutPower(node);
      const lostSinceMs = Date.now() - maxLossMs;
      for (const format of affected) this.#observer.checker.forgetRowsSince(format, lostSinceMs);
    });
    await this.#removeDivergedSnapshots(node);
  }

  /** Every node must name the file system, and a new task must start on another node. */
  async fillEngineDisk(step: DisposableStack, node: number): Promise<void> {
    const { storage } = this.#cluster;
    const name = `m${node}`;
    this.#allow(step, costs["a full engine disk"], []);
    await using filler = await this.#cluster.fillEngineDisk(node);
    await this.#observer.until(() => {
      const views = this.#observer
        .recent("alerts")
        .filter(({ alerts }) =>
          alerts.some(
            ({ reason, object, cause }) =>
              reason === "disk_unwritable" &&
              object === `node/${name}` &&
              cause.includes(filler.directory),
          ),
        );
      return this.#observer.coversAllNodes(views)
        ? undefined
        : `no alert names the disk of ${name}`;
    });
    // Without the full disk, each node would get one of these.
    await storage.skein("run -d -n probe --name web --restart always skein-test/web:1");
    await storage.skein("scale -n probe web=3");
    const tasks = await storage.skein("ps -n probe");
    await storage.skein("ns rm --yes probe");
    if (tasks.includes(` ${name} `)) throw new Error(`${name} has got a new task:\n${tasks}`);
    await this.#whenAllServe();
  }

  /** A replaced database would fail a commit. A replaced web container has another name. */
  async upgrade(step: DisposableStack): Promise<void> {
    const before = this.#listWebReplicas();
    this.#allow(step, costs["restarting a daemon"], []);
    for (const node of this.#cluster.storage.running) this.#observer.restarting.add(node);
    await this.#cluster.upgrade();
    this.#observer.restarting.clear();
    await this.#whenAllServe();
    const replaced = before.difference(this.#listWebReplicas());
    if (replaced.size > 0) throw new Error(`the upgrade has replaced ${[...replaced].join(", ")}`);
  }

  async #restartAfter(node: number, downMs: number): Promise<void> {
    const { storage } = this.#cluster;
    this.#observer.restarting.add(node);
    await storage.hosts.signalDaemon(node, "SIGTERM");
    await sleep(downMs, undefined, { signal: this.#observer.signal });
    await storage.startDaemon(node);
    this.#observer.restarting.delete(node);
  }

  /** Everything must serve without the node, and through it as soon as it says that it is ready. */
  async #whileOff(node: number, turnOff: () => Promise<void>): Promise<void> {
    this.#observer.restarting.add(node);
    const endOutage = this.#observer.begin({ kind: "off", via: `m${node}`, fromMs: Date.now() });
    await turnOff();
    await this.#whenAllServe();
    await this.#cluster.boot(node);
    endOutage();
    this.#observer.restarting.delete(node);
  }

  /** A former primary keeps the writes that its failover left out, until the operator decides. */
  async #removeDivergedSnapshots(node: number): Promise<void> {
    await this.#observer.until(async () => {
      for (const { name, namespace, copies } of await this.#listVolumes()) {
        const copy = copies.find((each) => each.node === `m${node}`);
        if (copy === undefined || copy.role === "primary") continue;
        if (copy.diverged > 0)
          await this.#cluster.storage.trySkein(
            `volume snapshot ${name} -n ${namespace} --rm diverged`,
          );
        if (copy.diverged > 0 || !copy.isInSync) return `${name} on m${node} is not in sync`;
      }
      return undefined;
    });
  }

  /** The cost applies to what the node holds now. Returns the formats whose database it runs. */
  async #allowToLeave(step: DisposableStack, node: number, cost: Cost): Promise<Format[]> {
    const name = `m${node}`;
    const held = (await this.#listVolumes()).filter(({ primary }) => primary === name);
    const affected = formats.filter((format) => held.some((volume) => hasRows(format, volume)));
    const holdsAddress = (await this.#cluster.listAddressHolders()).includes(name);
    if (holdsAddress)
      step.defer(this.#observer.begin({ kind: "address move", fromMs: Date.now() }));
    this.#allow(step, cost, affected);
    return affected;
  }

  #allow(step: DisposableStack, cost: Cost, affected: readonly Format[]): void {
    step.defer(this.#observer.begin({ kind: "cost", cost, affected, fromMs: Date.now() }));
  }

  #listVolumes() {
    return this.#cluster.storage.api().call("listProtectedVolumes", this.#observer);
  }

  #listWebReplicas(): Set<string | undefined> {
    return new Set(this.#observer.recent("request").map(({ replica }) => replica));
  }
}
