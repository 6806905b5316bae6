// One run of the replication simulation: the hosts of the storage simulation, and one database.

import type { ReplicationPeers } from "../../src/features/replication/replicator/deps.ts";
import { findSnapshot } from "../../src/features/replication/replicator/rules.ts";
import {
  type Abortable,
  assert,
  type NodeId,
  raceAbort,
  withTimeout,
} from "../../src/lib/index.ts";
import { defaultReplication } from "../../src/model/spec/storage/protection-spec.ts";
import type { ClusterState, Command } from "../../src/model/state/index.ts";
import { updateGroup } from "../../src/model/state/replication/group-commands.ts";
import { groupOfVolume } from "../../src/model/state/replication/groups.ts";
import type {
  OperationRequest,
  VolumeGroup,
} from "../../src/model/state/replication/volume-group.ts";
import { serviceSpec, template } from "../../test/builders.ts";
import type { SimProcess } from "../gossip/process.ts";
import {
  type ClusterObserver,
  isReachable,
  StorageCluster,
  type StorageHost,
} from "../storage/cluster.ts";
import type { StorageContext } from "../storage/context.ts";
import type { Attachment } from "../storage/engine.ts";
import { ReplicationOracle } from "./oracle.ts";
import { PoolHost } from "./pool-host.ts";

const maxLossMs = 20_000;
/** For the commit that takes a standby out of sync, and the primary's restarts before it. */
const lossMarginMs = 15_000;

export class ReplicationScenario implements ClusterObserver {
  readonly context: StorageContext;
  readonly cluster: StorageCluster;
  readonly oracle: ReplicationOracle;
  /** The Compose file. With a count of 0, the volumes ask for no protection. */
  readonly file = {
    volumes: ["data"],
    count: 0,
    failover: "auto" as "auto" | "manual",
    revision: 1,
  };
  isIdle = false;
  faultsEndAtMs = 0;
  /** No transfer gets through, although the nodes see each other. */
  areTransfersBlocked = false;
  readonly #pools = new Map<string, PoolHost>();

  constructor(context: StorageContext, directory: string) {
    this.context = context;
    this.oracle = new ReplicationOracle(context);
    this.cluster = new StorageCluster(context, this, directory);
    for (const host of this.cluster.hosts) this.#pools.set(host.name, new PoolHost(context, host));
  }

  get group(): VolumeGroup | undefined {
    return groupOfVolume(this.cluster.state, "data");
  }

  get running(): readonly Attachment[] {
    return this.cluster.hosts.flatMap(({ engine }) => engine.running);
  }

  poolsOf(name: string): PoolHost {
    const pools = this.#pools.get(name);
    assert(pools !== undefined, "every host has pools");
    return pools;
  }

  /** Also finds the host of a removed node, whose id begins with its name. */
  hostOf(node: NodeId): StorageHost {
    const host = this.cluster.hosts.find(({ name }) => node.startsWith(name));
    assert(host !== undefined, "every node has a host");
    return host;
  }

  poolOn({ name }: StorageHost) {
    return this.poolsOf(name).store.pools.get(this.group?.id ?? "");
  }

  up(): boolean {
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
    const spec = serviceSpec({
      name: "db",
      mode: { kind: "replicated", replicas: 1 },
      template: template({ mounts, image: `db:${revision}` }),
      update: { ...serviceSpec().update, order: "stop-first", failureAction: "continue" },
      ...(count > 0 && { volumes: { data: { replication } } }),
    });
    return this.cluster.commit({ kind: "put_services", specs: [spec], nowMs: this.cluster.wallMs });
  }

  begin(request: OperationRequest): boolean {
    const { group } = this;
    return (
      group !== undefined && this.cluster.commit(updateGroup(group, { kind: "begin", request }))
    );
  }

  powerOff(host: StorageHost): void {
    this.cluster.stop(host, { losesPower: true });
    this.poolsOf(host.name).powerOff();
  }

  onPrestart(): Disposable {
    return new DisposableStack();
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
    if (change.kind !== "promote") return;
    this.context.count(`${isAutomatic ? "automatic" : "manual"} ${request.kind}`);
    const pool = this.poolOn(this.hostOf(change.node));
    const snapshot = pool && findSnapshot(pool.snapshots(), change.snapshot);
    const former = this.hostOf(group.primary);
    const limitMs = group.isActive ? maxLossMs + (group.fence?.leaseMs ?? 0) + lossMarginMs : 0;
    this.oracle.onPromoted(request.kind, pool && snapshot && { pool, snapshot }, {
      former:
        this.poolOn(former)?.liveEpoch() === undefined ? undefined : this.poolsOf(former.name),
      maxLossMs: isAutomatic ? limitMs : Number.POSITIVE_INFINITY,
    });
  }

  replicationFor(host: StorageHost, daemon: SimProcess) {
    /** The request and the response are delayed, and each is lost if the peer is unreachable. */
    const call = <Result>(
      to: NodeId,
      { signal }: Abortable,
      handle: (standby: ReplicationPeers, options: Abortable) => Promise<Result>,
    ) => {
      const travel = async (options: Abortable) => {
        await daemon.clock.sleep(this.context.delayMs(), options);
        const peer = this.hostOf(to);
        const isOpen =
          peer.id === to && [host, peer].every(isReachable) && !this.areTransfersBlocked;
        if (isOpen && peer.daemon?.replicator) return peer.daemon.replicator.standby;
        throw new Error(`${peer.name} is unreachable.`);
      };
      return withTimeout(daemon.clock, { timeoutMs: 15_000, signal }, async (limit) => {
        const options = { signal: limit };
        const response = raceAbort(handle(await travel(options), options), limit);
        await Promise.allSettled([response]);
        await travel(options);
        return await response;
      });
    };
    const peers: ReplicationPeers = {
      prepare: (to, request, options) =>
        call(to, options, (standby, limit) => standby.prepare(daemon.id, request, limit)),
      transfer: (to, request, stream, options) =>
        call(to, options, (standby, limit) => standby.transfer(daemon.id, request, stream, limit)),
    };
    return { ...this.poolsOf(host.name).connect(daemon), peers };
  }
}
