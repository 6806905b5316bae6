// A second host that boots from a copy of a node's disk, while that node goes on running.

import type { PeerNetwork } from "../../src/transport/index.ts";
import type { SimCluster } from "../cluster/cluster.ts";
import { SimHost } from "../cluster/host.ts";
import { SimClusterNetwork } from "../cluster-network.ts";
import type { SimProcess } from "../gossip/process.ts";

/**
 * The clone's side of the network. Peers dial the committed address, which is the original's, so
 * only the clone's own requests reach the cluster. Its Raft messages are observed, not delivered.
 */
export class CloneNetwork extends SimClusterNetwork {
  isPlugged = false;
  readonly #cluster: SimCluster;

  constructor(cluster: SimCluster) {
    const { queue, random, trace } = cluster.context;
    super({ queue, random, trace, conditions: cluster.links.conditions });
    this.#cluster = cluster;
  }

  override join(...[process, admits]: Parameters<SimClusterNetwork["join"]>): PeerNetwork {
    const network = super.join(process, admits);
    const unplugged = { request: network.request.bind(network) };
    const plugged = this.#cluster.links.attachClone(process);
    network.request = (...request) => (this.isPlugged ? plugged : unplugged).request(...request);
    return network;
  }
}

export function createCloneHost(
  { context }: SimCluster,
  links: CloneNetwork,
  original: Pick<SimProcess, "id">,
): SimHost {
  const trace = (text: () => string) => context.trace(() => `clone: ${text()}`);
  return new SimHost(
    { ...context, links, trace },
    {
      name: original.id,
      cpuMillis: 4_000,
      clockRate: 1,
      wallErrorMs: 0,
      busyRate: 0,
      engineRandom: context.random,
      onDaemon: () => undefined,
    },
  );
}
