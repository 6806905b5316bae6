// A cluster whose nodes have their own wall clocks, and write to a simulated repository.

import { expiredClusterSnapshots } from "../../../src/automation/cluster-backup/retention.ts";
import { chooseBackup } from "../../../src/features/backups/choose-backup.ts";
import {
  clusterHost,
  parseStateSnapshots,
  stateTags,
} from "../../../src/features/backups/cluster-snapshots.ts";
import { orderUnnumberedStates } from "../../../src/features/backups/legacy-unnumbered.ts";
import { orderSnapshots, readMoment, toOrderTags } from "../../../src/features/backups/order.ts";
import type { RepositorySnapshot } from "../../../src/features/backups/repository-snapshot.ts";
import {
  parseVolumeBackups,
  toSnapshotLabels,
} from "../../../src/features/backups/volume-snapshot.ts";
import { ClockGuard, type ClockRecord } from "../../../src/lib/expiry-clock.ts";
import { nodeId } from "../../../src/lib/index.ts";
import type { Keep } from "../../../src/model/spec/storage/backup-keep.ts";
import { noObservations } from "../../../src/model/state/index.ts";
import { judgeClocks } from "../../../src/node/expiry-clock.ts";

/** They are mounted together, and so are backed up at one instant. */
export const volumes = ["data", "wal"];

/** A snapshot, and what only the simulation knows of it. */
export type MadeBackup = {
  readonly snapshot: RepositorySnapshot;
  readonly cluster: string;
  readonly trueMs: number;
  readonly logIndex: number;
};

/** What outlives a cluster. */
export class Site {
  trueMs: number;
  /** Every backup so far, in the true order. */
  readonly made: MadeBackup[] = [];
  stored: readonly RepositorySnapshot[] = [];

  constructor(trueMs: number) {
    this.trueMs = trueMs;
  }
}

export class BackupNode {
  readonly name: string;
  readonly clock: { now(): number; monotonic(): number };
  errorMs = 0;
  /** It runs version 0.4, which numbers nothing. */
  isOld: boolean;
  expiryClock: ClockGuard;
  readonly #peers: () => readonly BackupNode[];

  constructor(name: string, site: Site, isOld: boolean, peers: () => readonly BackupNode[]) {
    this.name = name;
    this.isOld = isOld;
    this.clock = { now: () => site.trueMs + this.errorMs, monotonic: () => site.trueMs };
    this.#peers = peers;
    this.expiryClock = this.#startGuard(undefined);
  }

  restart(saved: ClockRecord): void {
    this.expiryClock = this.#startGuard(saved);
  }

  #startGuard(saved: ClockRecord | undefined): ClockGuard {
    const guard = new ClockGuard(this.clock, saved);
    guard.compareWith(() => {
      const others = this.#peers().filter((peer) => peer !== this);
      const offsetsMs = others.map(({ errorMs }) => this.errorMs - errorMs);
      return judgeClocks(offsetsMs, noObservations);
    });
    return guard;
  }
}

export class BackupCluster {
  readonly id: string;
  readonly nodes: readonly BackupNode[];
  logIndex = 1;
  readonly #site: Site;
  readonly #series: { replica: string; lineage: string; cluster: string };

  constructor(id: string, site: Site, options: { nodes: number; isOld: boolean }) {
    this.id = id;
    this.#site = site;
    // A rebuilt cluster continues the lineage.
    this.#series = { replica: "1", lineage: "first", cluster: id };
    this.nodes = Array.from(
      { length: options.nodes },
      (_, i) => new BackupNode(`n${i + 1}`, site, options.isOld, () => this.nodes),
    );
  }

  backUpVolumes(node: BackupNode): void {
    for (const volume of volumes) {
      const siblings = volumes.filter((other) => other !== volume);
      const content = { method: "snapshot", isEmpty: false, siblings, atMs: 0 };
      this.#store(node, toSnapshotLabels({ ...this.#series, ...content, volume }));
    }
  }

  backUpState(leader: BackupNode): void {
    const tags = stateTags({ cluster: this.id, name: "", bytes: 1 }, []);
    this.#store(leader, { host: clusterHost, tags });
  }

  #store(node: BackupNode, { host, tags }: Pick<RepositorySnapshot, "host" | "tags">): void {
    const site = this.#site;
    const { logIndex, id: cluster } = this;
    const moment = readMoment({ ...node, state: { get: () => ({ index: logIndex }) } });
    const earlier = site.stored.filter((snapshot) => snapshot.host === host);
    // Version 0.4 takes the volume's backup with the latest date as the parent.
    const byDate = earlier.toSorted((a, b) => a.atMs - b.atMs);
    const parent = node.isOld && host !== clusterHost ? byDate.at(-1)?.id : undefined;
    const snapshot = {
      id: `${host}@${site.made.length}`,
      host,
      parent,
      atMs: moment.atMs,
      tags: node.isOld ? tags : { ...tags, ...toOrderTags(earlier, moment) },
    };
    // A repository lists its snapshots in no useful order.
    site.stored = [snapshot, ...site.stored];
    site.made.push({ snapshot, cluster, trueMs: site.trueMs, logIndex });
  }

  /** Returns the ids that the leader deletes, or undefined if it leaves the prune out. */
  prune({ clock, expiryClock }: BackupNode, { keepMs, thinning }: Keep) {
    if (expiryClock.findDoubt() !== undefined) return undefined;
    const site = this.#site;
    const retention = { ...this.#series, thinning, sinceMs: expiryClock.now() - keepMs };
    const expired = expiredClusterSnapshots(
      orderSnapshots(site.stored, clock.now()),
      retention,
      volumes.map((volume) => ({ ...retention, volume })),
    );
    site.stored = site.stored.filter(({ id }) => !expired.includes(id));
    return expired;
  }

  /** By name, the ids that a rebuild of this cluster takes, on a host whose clock shows `nowMs`. */
  async planRebuild(nowMs: number): Promise<ReadonlyMap<string, string | undefined>> {
    const { stored, made } = this.#site;
    const listing = orderSnapshots(stored, nowMs);
    const states = await orderUnnumberedStates(
      parseStateSnapshots(listing).filter(({ cluster }) => cluster === this.id),
      async ({ id }) => made.find(({ snapshot }) => snapshot.id === id)?.logIndex,
    );
    const location = {
      slot: 1,
      nodeId: nodeId("n1"),
      nodeName: "n1",
      users: [],
      hasData: true,
      lost: "restored",
      backup: { ...this.#series, repository: "/backups", sinceMs: 0 },
    } as const;
    const backups = parseVolumeBackups(listing);
    const chosen = new Map([[clusterHost, states.at(-1)?.id]]);
    for (const volume of volumes)
      chosen.set(volume, chooseBackup(backups, { volume, location, repository: "" }).backup.id);
    return chosen;
  }
}
