// Puts the database of the replication simulation on hosts with the production Raft and gossip.

import { join } from "node:path";
import type { NodeId } from "../../src/lib/index.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import { ReplicatedDatabase } from "../replication/database.ts";
import { createSimPeers } from "../replication/peers.ts";
import type { EngineHost } from "../replication/pool-host.ts";
import type { StorageContext } from "../storage/context.ts";
import { startDaemonVolumes } from "../storage/daemon-volumes.ts";
import { Disk } from "../storage/disk.ts";
import { StorageEngine } from "../storage/engine.ts";
import type { SimCluster } from "./cluster.ts";
import { clusterId, type SimDaemon } from "./daemon.ts";
import type { SimHost } from "./host.ts";

export class ClusterDatabase extends ReplicatedDatabase<EngineHost> {
  readonly #cluster: SimCluster;

  /** Gives every host volumes and pools. None may have started yet. */
  constructor(context: StorageContext, cluster: SimCluster, directory: string) {
    super(context);
    this.#cluster = cluster;
    const fileServer = new Disk(context, "nfs");
    for (const host of cluster.hosts) {
      const engine = new StorageEngine(context, {
        host: host.id,
        fileServer,
        observer: this,
        backend: host.engine.memory,
      });
      this.addHost({ name: host.id, engine });
      this.#attachStorage(host, engine, join(directory, host.id));
    }
  }

  protected get state(): ClusterState {
    return this.#cluster.committed;
  }

  /** The oracle learns of each entry from the first node that applies it. */
  observe({ store }: SimDaemon): void {
    store.setObservers({
      applied: ({ command, before, after }) => {
        if (after.index <= this.state.index) return;
        if (command.kind === "update_volume_group")
          this.context.trace.line(() => `log ${after.index}: ${JSON.stringify(command.change)}`);
        this.onCommitted(command, { before });
        this.#cluster.committed = after;
      },
      restored: () => undefined,
      snapshotTaken: () => undefined,
    });
  }

  #attachStorage(host: SimHost, engine: StorageEngine, dataDirectory: string): void {
    const { context } = this;
    host.engine.program = (process) => engine.runProgram(process);
    host.startStorage = async ({ raft, fence, ...node }) => {
      const { process } = host;
      const runtime = Object.assign(node.runtime, {
        volumes: engine.volumeStore(process, clusterId),
      });
      const storage = startDaemonVolumes(context, {
        ...node,
        runtime,
        dataDirectory,
        hasPools: true,
      });
      const store = this.poolsOf(host.id).connect(process);
      const peers = createSimPeers(context, process, (to) => this.#findStandby(host.id, to));
      return { ...storage, replicator: await storage.replicate({ store, peers, raft, fence }) };
    };
  }

  #findStandby(from: NodeId, to: NodeId) {
    const { links, awake } = this.#cluster;
    if (links.isCut(from, to) || links.isCut(to, from)) return undefined;
    return awake.find(({ id }) => id === to)?.daemon?.replicator?.standby;
  }
}
