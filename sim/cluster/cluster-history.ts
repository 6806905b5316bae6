import { type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { type Command, maxClusterVersion, serviceKeyOf } from "../../src/model/state/index.ts";
import type { SimCluster } from "./cluster.ts";
import type { SimHost } from "./host.ts";
import { SpecGenerator } from "./services.ts";

const smallRange = { text: "10.200.4.0/22", size: 1_024 };

/**
 * Gives some runs a history: a cluster created by the previous release, or an address range about to
 * wrap.
 */
export class ClusterHistory {
  /** The settings of the `bootstrap` command. */
  readonly bootstrap: { readonly rules: number; readonly addressRange?: string };
  readonly #cluster: SimCluster;
  /** A separate stream, so that runs without a history draw the same numbers. */
  readonly #random: Random;

  constructor(cluster: SimCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = seededRandom(seed ^ 0x5bd1e995);
    const roll = this.#random.next();
    if (roll < 0.2) {
      const previous = maxClusterVersion - 1;
      this.bootstrap = { rules: previous };
      for (const host of cluster.hosts) host.maxClusterVersion = previous;
    } else {
      this.bootstrap = {
        rules: maxClusterVersion,
        ...(roll < 0.55 && { addressRange: smallRange.text }),
      };
    }
  }

  /**
   * Commands that create and remove an unschedulable service, which uses all but the last few
   * addresses.
   */
  consumeAddresses(): readonly Command[] {
    const { committed, leader } = this.#cluster;
    if (committed.addresses?.range !== smallRange.text) return [];
    const replicas = smallRange.size - committed.addresses.next - 1 - randomBelow(this.#random, 4);
    const kinds = { hasJobs: false, hasFences: false, hasPriorities: false };
    const drawn = new SpecGenerator(this.#random, kinds).create("bygone");
    const template = { ...drawn.template, reservations: { cpuMillis: 64_000 } };
    const spec = { ...drawn, template, mode: { kind: "replicated", replicas } } as const;
    return [
      { kind: "put_services", specs: [spec], nowMs: leader?.process.clock.now() ?? 0 },
      { kind: "remove_services", services: [serviceKeyOf(spec)] },
    ];
  }

  /** Upgrades each old daemon at a random time, regardless of other events. */
  upgradeWithin(ms: number): void {
    for (const host of this.#cluster.hosts) {
      if (host.maxClusterVersion >= maxClusterVersion) continue;
      this.#cluster.queue.after(randomBelow(this.#random, ms), () => this.#upgrade(host));
    }
  }

  #upgrade(host: SimHost): void {
    const { context, hosts } = this.#cluster;
    context.trace(() => `${host.id} is UPGRADED`);
    host.maxClusterVersion = maxClusterVersion;
    if (host.state !== "running") return;
    host.crash({ losesPower: false });
    host.start({ isFirst: false, seeds: hosts.flatMap(({ id }) => (id === host.id ? [] : id)) });
  }
}
