// The part of a storage simulation run that takes backups for days, while clocks are stepped.

import { stepHoldMs } from "../../../src/lib/expiry-clock.ts";
import type { Keep } from "../../../src/model/spec/storage/backup-keep.ts";
import type { StorageContext } from "../context.ts";
import { BackupCluster, type BackupNode, Site } from "./cluster.ts";
import { checkExpired, checkRestore, checkRetention } from "./oracle.ts";

const minuteMs = 60_000;
const hourMs = 60 * minuteMs;
const dayMs = 24 * hourMs;
const yearMs = 365 * dayMs;
const roundMs = 2 * hourMs;
const stepsMs = [10 * minuteMs, 3 * hourMs, 2 * dayMs, 60 * dayMs, yearMs];
const policies: readonly Keep[] = [
  { keepMs: 6 * hourMs },
  { keepMs: 2 * dayMs },
  { keepMs: hourMs, thinning: { daily: 3 } },
  { keepMs: 8 * hourMs, thinning: { hourly: 6, daily: 2 } },
];

/** @throws if a restore takes another backup than the last, or retention deletes too much. */
export async function runBackupWorld(context: StorageContext): Promise<void> {
  const world = new BackupWorld(context);
  for (let round = 0; round < 50; round += 1) await world.runRound({ hasFaults: true });
  await world.recover();
}

class BackupWorld {
  readonly #context: StorageContext;
  readonly #site: Site;
  readonly #keep: Keep;
  #cluster: BackupCluster;
  #leader: BackupNode;
  /** The node that has the volumes. */
  #holder: BackupNode;
  #fault: { readonly nodes: readonly BackupNode[]; readonly untilMs: number } | undefined;
  #hasSteppedOldNode = false;

  constructor(context: StorageContext) {
    this.#context = context;
    this.#site = new Site(Date.UTC(2026, 0, 1) + Math.floor(context.random.next() * yearMs));
    this.#keep = context.pickOne(policies);
    const options = { nodes: context.pickOne([1, 3, 3]), isOld: context.chance(0.4) };
    this.#cluster = new BackupCluster("original", this.#site, options);
    this.#leader = context.pickOne(this.#cluster.nodes);
    this.#holder = context.pickOne(this.#cluster.nodes);
  }

  async runRound({ hasFaults }: { readonly hasFaults: boolean }): Promise<void> {
    const [context, site] = [this.#context, this.#site];
    site.trueMs += roundMs;
    if (this.#fault && this.#fault.untilMs <= site.trueMs) this.#correctClocks();
    else if (hasFaults && !this.#fault && context.chance(0.06)) this.#stepClocks();
    if (hasFaults) this.#operate();
    this.#backUp();
    if (context.chance(0.3)) this.#prune();
    if (context.chance(this.#fault ? 0.5 : 0.15)) await this.#checkRestore();
    if (hasFaults && !this.#fault && context.chance(0.01)) await this.#rebuild();
  }

  /** With right clocks and no old node, everything expires that is due. */
  async recover(): Promise<void> {
    this.#correctClocks();
    for (const node of this.#cluster.nodes) node.isOld = false;
    // A suspect backup counts as being as young as the first one after the hold.
    const quietMs = stepHoldMs + this.#keep.keepMs + 2 * roundMs;
    for (let ms = 0; ms < quietMs; ms += roundMs) await this.runRound({ hasFaults: false });
    while (this.#prune() > 0);
    await this.#checkRestore();
    if (this.#keep.thinning === undefined) checkExpired(this.#site, this.#cluster.id, this.#keep);
  }

  #operate(): void {
    const context = this.#context;
    const { nodes } = this.#cluster;
    if (context.chance(0.1)) this.#leader = context.pickOne(nodes);
    if (context.chance(0.1)) this.#holder = context.pickOne(nodes);
    const node = context.pickOne(nodes);
    if (context.chance(0.05)) node.restart(node.expiryClock.record());
    if (node.isOld && context.chance(0.12)) {
      node.isOld = false;
      this.#note("upgrade", node.name);
    }
  }

  #stepClocks(): void {
    const context = this.#context;
    const all = this.#cluster.nodes;
    const nodes = context.chance(0.25) ? all : [context.pickOne(all)];
    let errorMs = context.pickOne(stepsMs) * context.pickOne([1, -1]);
    // Version 0.4 records too little for more than one period with a date far in the future.
    if (nodes.some(({ isOld }) => isOld)) {
      if (this.#hasSteppedOldNode) return;
      this.#hasSteppedOldNode = true;
      errorMs = yearMs;
    }
    // If all clocks stay wrong beyond the hold, nothing can tell that from the right time.
    const longestMs = nodes.length === all.length ? stepHoldMs - 2 * roundMs : 2 * stepHoldMs;
    this.#fault = { nodes, untilMs: this.#site.trueMs + context.random.next() * longestMs };
    for (const node of nodes) {
      this.#setClock(node, errorMs);
      const role = node === this.#leader ? "leader" : "follower";
      this.#note(`${role} steps ${errorMs > 0 ? "ahead" : "back"}`, `${node.name}, ${errorMs} ms`);
    }
  }

  #correctClocks(): void {
    for (const node of this.#fault?.nodes ?? []) {
      this.#setClock(node, 0);
      this.#note("clock corrected", node.name);
    }
    this.#fault = undefined;
  }

  #setClock(node: BackupNode, errorMs: number): void {
    const saved = node.expiryClock.record();
    // A smaller step while the daemon is down looks like downtime.
    const mayBeDown = Math.abs(errorMs - node.errorMs) > dayMs;
    node.errorMs = errorMs;
    if (mayBeDown && this.#context.chance(0.3)) node.restart(saved);
    node.expiryClock.record();
  }

  #backUp(): void {
    const [context, cluster] = [this.#context, this.#cluster];
    const jobs = [
      () => cluster.backUpVolumes(this.#holder),
      () => cluster.backUpState(this.#leader),
    ];
    for (const job of context.chance(0.5) ? jobs : jobs.toReversed()) {
      this.#site.trueMs += 1_000;
      job();
      // The second may begin before the first has recorded its result.
      if (context.chance(0.8)) cluster.logIndex += 1;
    }
    cluster.logIndex += 1;
    const kinds = new Set([this.#holder, this.#leader].map(({ isOld }) => isOld));
    if (kinds.size > 1) context.count("backups: old and new writers");
  }

  /** Returns how many backups it has deleted. What version 0.4 deletes is not simulated. */
  #prune(): number {
    if (this.#leader.isOld) return 0;
    const deleted = this.#cluster.prune(this.#leader, this.#keep);
    if (deleted === undefined) {
      this.#note("prune held", this.#leader.name);
      return 0;
    }
    if (deleted.length > 0) this.#note("expiry", deleted.join(" "));
    checkRetention(this.#site, { cluster: this.#cluster.id, keep: this.#keep, deleted });
    return deleted.length;
  }

  /** The clock of the new host may be wrong too. */
  async #checkRestore(): Promise<void> {
    const nowMs = this.#site.trueMs + this.#context.pickOne([0, 0, -yearMs, 2 * yearMs]);
    checkRestore(this.#site, this.#cluster.id, await this.#cluster.planRebuild(nowMs));
    this.#context.count("backups: restore");
  }

  async #rebuild(): Promise<void> {
    await this.#checkRestore();
    const options = { nodes: this.#cluster.nodes.length, isOld: false };
    this.#cluster = new BackupCluster(`rebuilt${this.#context.serial()}`, this.#site, options);
    this.#leader = this.#context.pickOne(this.#cluster.nodes);
    this.#holder = this.#context.pickOne(this.#cluster.nodes);
    this.#note("rebuild", this.#cluster.id);
  }

  #note(event: string, detail: string): void {
    const { made } = this.#site;
    this.#context.count(`backups: ${event}`);
    this.#context.trace.line(() => `backups, before number ${made.length}: ${event}: ${detail}`);
  }
}
