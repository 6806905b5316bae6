// One database with replicated volumes, and its oracle. A subclass supplies the cluster.

import { findPromotable, findSnapshot } from "../../src/features/replication/replicator/rules.ts";
import { assert, type NodeId } from "../../src/lib/index.ts";
import type { ServiceSpec } from "../../src/model/spec/index.ts";
import { defaultReplication } from "../../src/model/spec/storage/protection-spec.ts";
import type { ClusterState, Command } from "../../src/model/state/index.ts";
import { groupOfVolume } from "../../src/model/state/replication/groups.ts";
import type { VolumeGroup } from "../../src/model/state/replication/volume-group.ts";
import { serviceSpec, template } from "../../test/builders.ts";
import type { StorageContext } from "../storage/context.ts";
import type { Attachment, EngineObserver } from "../storage/engine.ts";
import { ReplicationOracle } from "./oracle.ts";
import { type EngineHost, PoolHost } from "./pool-host.ts";

// Loaded ahead of its dynamic import, which would otherwise take real time.
import "../../src/features/volumes/io/pools/start-pooled-storage.ts";

const maxLossMs = 20_000;
/** For the commit that takes a standby out of sync, and the primary's restarts before it. */
const lossMarginMs = 15_000;

export abstract class ReplicatedDatabase<Host extends EngineHost> implements EngineObserver {
  readonly context: StorageContext;
  readonly oracle: ReplicationOracle;
  /** The Compose file. With a count of 0, the volumes ask for no protection. */
  readonly file = {
    volumes: ["data"],
    count: 0,
    failover: "auto" as "auto" | "manual",
    revision: 1,
  };
  isIdle = false;
  readonly #hosts: Host[] = [];
  readonly #pools = new Map<string, PoolHost>();

  constructor(context: StorageContext) {
    this.context = context;
    this.oracle = new ReplicationOracle(context);
  }

  /** The newest committed state. */
  protected abstract get state(): ClusterState;

  /** The span of writes that an automatic failover of this group may take away. */
  protected allowedLossMs({ fence }: VolumeGroup): number {
    return maxLossMs + (fence?.leaseMs ?? 0) + lossMarginMs;
  }

  protected addHost(host: Host): void {
    this.#hosts.push(host);
    this.#pools.set(host.name, new PoolHost(this.context, host));
  }

  get group(): VolumeGroup | undefined {
    return groupOfVolume(this.state, "data");
  }

  get running(): readonly Attachment[] {
    return this.#hosts.flatMap(({ engine }) => engine.running);
  }

  poolsOf(name: string): PoolHost {
    const pools = this.#pools.get(name);
    assert(pools !== undefined, "every host has pools");
    return pools;
  }

  /** Also finds the host of a removed node, whose id begins with its name. */
  hostOf(node: NodeId): Host {
    const host = this.#hosts.find(({ name }) => node.startsWith(name));
    assert(host !== undefined, "every node has a host");
    return host;
  }

  poolOn({ name }: Host) {
    return this.poolsOf(name).store.pools.get(this.group?.id ?? "");
  }

  get spec(): ServiceSpec {
    const { volumes, count, failover, revision } = this.file;
    const mounts = volumes.map((source) => ({
      kind: "volume" as const,
      source,
      target: `/${source}`,
      readOnly: false,
    }));
    const replication = {
      ...defaultReplication,
      copies: { count, failover, maxLossMs, intervalMs: 5_000 },
    };
    return serviceSpec({
      name: "db",
      mode: { kind: "replicated", replicas: 1 },
      template: template({ mounts, image: `db:${revision}` }),
      update: { ...serviceSpec().update, order: "stop-first", failureAction: "continue" },
      ...(count > 0 && { volumes: { data: { replication } } }),
    });
  }

  /** Whether the database runs, and all its standbys have its data. */
  get isHealthy(): boolean {
    const { group, file, oracle, running } = this;
    if (running.length !== file.volumes.length) return false;
    if (group === undefined) return file.count === 0;
    const current = group.inSync.filter((node) => {
      const pool = this.poolOn(this.hostOf(node));
      const snapshot = findPromotable(pool?.snapshots() ?? [], group);
      return (
        snapshot &&
        file.volumes.every(
          (name) => String(pool?.read(name, snapshot)) === String(oracle.expected(name)),
        )
      );
    });
    const wanted = Math.max(0, file.count - 1);
    const isAtRest = group.operation === undefined && group.retired.length === 0;
    return isAtRest && current.length === wanted && group.standbys.length === wanted;
  }

  /** Lets every running container write one transaction. */
  write(): void {
    if (this.isIdle) return;
    const writers = Map.groupBy(this.running, ({ request }) => request);
    for (const mounts of writers.values()) this.onWrite(mounts);
  }

  checkDiverged(): void {
    this.oracle.checkDiverged([...this.#pools.values()]);
  }

  onDelete({ source }: Attachment["directory"]): void {
    if (this.file.volumes.includes(source))
      this.context.time.reportViolation(`current data: the plain volume ${source} was deleted`);
  }

  onMounted(mount: Attachment): void {
    this.context.trace.line(() => `${mount.host} MOUNTS ${mount.directory.source}`);
    this.oracle.checkStart(this.poolsOf(mount.host), mount, this.running);
  }

  onWrite(mounts: readonly Attachment[]): void {
    if (mounts[0]) this.oracle.write(this.poolsOf(mounts[0].host), mounts);
  }

  onCommitted(command: Command, { before }: { readonly before: ClusterState }): void {
    if (command.kind !== "update_volume_group") return;
    const [{ change }, group] = [command, before.volumeGroups?.get(command.group)];
    if (group?.operation === undefined) return;
    const { request, isAutomatic } = group.operation;
    if (change.kind === "abort") this.context.count(`aborted ${request.kind}`);
    if (change.kind === "dissolve" && this.group === undefined) {
      this.context.count("manual unpool");
      this.oracle.onUnpooled();
    }
    if (change.kind !== "promote") return;
    this.context.count(`${isAutomatic ? "automatic" : "manual"} ${request.kind}`);
    const pool = this.poolOn(this.hostOf(change.node));
    const snapshot = pool && findSnapshot(pool.snapshots(), change.snapshot);
    const former = this.hostOf(group.primary);
    const limitMs = group.isActive ? this.allowedLossMs(group) : 0;
    this.oracle.onPromoted(request.kind, pool && snapshot && { pool, snapshot }, {
      former:
        this.poolOn(former)?.liveEpoch() === undefined ? undefined : this.poolsOf(former.name),
      maxLossMs: isAutomatic ? limitMs : Number.POSITIVE_INFINITY,
    });
  }
}
