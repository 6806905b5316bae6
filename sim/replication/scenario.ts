// One run of the replication simulation: the hosts of the storage simulation, and one database.

import type { ClusterState } from "../../src/model/state/index.ts";
import { updateGroup } from "../../src/model/state/replication/group-commands.ts";
import type { OperationRequest } from "../../src/model/state/replication/volume-group.ts";
import type { SimProcess } from "../gossip/process.ts";
import {
  type ClusterObserver,
  isReachable,
  StorageCluster,
  type StorageHost,
} from "../storage/cluster.ts";
import type { StorageContext } from "../storage/context.ts";
import { ReplicatedDatabase } from "./database.ts";
import { createSimPeers } from "./peers.ts";

export class ReplicationScenario
  extends ReplicatedDatabase<StorageHost>
  implements ClusterObserver
{
  readonly cluster: StorageCluster;
  faultsEndAtMs = 0;
  /** No transfer gets through, although the nodes see each other. */
  areTransfersBlocked = false;

  constructor(context: StorageContext, directory: string) {
    super(context);
    this.cluster = new StorageCluster(context, this, directory);
    for (const host of this.cluster.hosts) this.addHost(host);
  }

  protected get state(): ClusterState {
    return this.cluster.state;
  }

  tickEverySecond(): void {
    this.cluster.tick();
    this.write();
    this.context.after(1_000, () => this.tickEverySecond());
  }

  up(): boolean {
    return this.cluster.commit({
      kind: "put_services",
      specs: [this.spec],
      nowMs: this.cluster.wallMs,
    });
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

  replicationFor(host: StorageHost, daemon: SimProcess) {
    const peers = createSimPeers(this.context, daemon, (to) => {
      const peer = this.hostOf(to);
      const isOpen = peer.id === to && [host, peer].every(isReachable) && !this.areTransfersBlocked;
      return isOpen ? peer.daemon?.replicator?.standby : undefined;
    });
    const pools = this.poolsOf(host.name);
    return { store: pools.connect(daemon), watchdog: pools.ensureWatchdog(), peers };
  }
}
