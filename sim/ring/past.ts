import { type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { type Command, maxClusterVersion, serviceKeyOf } from "../../src/model/state/index.ts";
import type { Host } from "./host.ts";
import type { Ring } from "./ring.ts";
import { SpecMaker } from "./services.ts";

const smallRange = { text: "10.200.4.0/22", size: 1_024 };

/**
 * Gives some runs a history: a cluster created by an older release, or an address range about to
 * wrap.
 */
export class Past {
  /** The settings of the `bootstrap` command. */
  readonly founding: { readonly rules?: number; readonly addressRange?: string };
  readonly #ring: Ring;
  /** A separate stream, so that runs without a history draw the same numbers. */
  readonly #random: Random;

  constructor(ring: Ring, seed: number) {
    this.#ring = ring;
    this.#random = seededRandom(seed ^ 0x5bd1e995);
    const at = this.#random.next();
    if (at < 0.2) {
      this.founding = at < 0.1 ? {} : { rules: 2 };
      for (const host of ring.hosts) host.rules = 2;
    } else {
      this.founding = {
        rules: maxClusterVersion,
        ...(at < 0.55 && { addressRange: smallRange.text }),
      };
    }
  }

  /**
   * Commands that create and remove an unschedulable service, which uses all but the last few
   * addresses.
   */
  wear(): readonly Command[] {
    const { agreed, leader } = this.#ring;
    if (agreed.addresses?.range !== smallRange.text) return [];
    const replicas = smallRange.size - agreed.addresses.next - 1 - randomBelow(this.#random, 4);
    const kinds = { hasJobs: false, hasFences: false, hasPriorities: false };
    const drawn = new SpecMaker(this.#random, kinds).fresh("bygone");
    const template = { ...drawn.template, reservations: { cpuMillis: 64_000 } };
    const spec = { ...drawn, template, mode: { kind: "replicated", replicas } } as const;
    return [
      { kind: "put_services", specs: [spec], nowMs: leader?.machine.clock.now() ?? 0 },
      { kind: "remove_services", services: [serviceKeyOf(spec)] },
    ];
  }

  /** Upgrades each old daemon at a random time, regardless of other events. */
  upgradeWithin(ms: number): void {
    for (const host of this.#ring.hosts.filter(({ rules }) => rules < maxClusterVersion)) {
      this.#ring.queue.after(randomBelow(this.#random, ms), () => this.#upgrade(host));
    }
  }

  #upgrade(host: Host): void {
    const { context, hosts } = this.#ring;
    context.note(() => `${host.id} is UPGRADED`);
    host.rules = maxClusterVersion;
    if (host.state !== "running") return;
    host.crash({ losesPower: false });
    host.start({ isFirst: false, seeds: hosts.flatMap(({ id }) => (id === host.id ? [] : id)) });
  }
}
