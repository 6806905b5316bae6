import { type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import { type Command, keyOf, knownRules } from "../../src/model/state/index.ts";
import type { Host } from "./host.ts";
import type { Ring } from "./ring.ts";
import { SpecMaker } from "./services.ts";

const smallRange = { text: "10.200.4.0/22", size: 1_024 };

/** What a cluster has behind it: an older release, or so many services that its range is at its end. */
export class Past {
  /** How the cluster was made. */
  readonly founding: { readonly rules?: number; readonly addressRange?: string };
  readonly #ring: Ring;
  /** Of its own, so that runs without a past stay as they were. */
  readonly #random: Random;

  constructor(ring: Ring, seed: number) {
    this.#ring = ring;
    this.#random = seededRandom(seed ^ 0x5bd1e995);
    const at = this.#random.next();
    if (at < 0.2) {
      this.founding = at < 0.1 ? {} : { rules: 2 };
      for (const host of ring.hosts) host.rules = 2;
    } else {
      this.founding = { rules: knownRules, ...(at < 0.55 && { addressRange: smallRange.text }) };
    }
  }

  /** A service comes and goes that fits nowhere, and takes all but the last few addresses. */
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
      { kind: "remove_services", services: [keyOf(spec)] },
    ];
  }

  /** Each old daemon is replaced at some time, whatever else goes on then. */
  upgradeWithin(ms: number): void {
    for (const host of this.#ring.hosts.filter(({ rules }) => rules < knownRules)) {
      this.#ring.queue.after(randomBelow(this.#random, ms), () => this.#upgrade(host));
    }
  }

  #upgrade(host: Host): void {
    const { context, hosts } = this.#ring;
    context.note(() => `${host.id} is UPGRADED`);
    host.rules = knownRules;
    if (host.state !== "running") return;
    host.crash({ losesPower: false });
    host.start({ isFirst: false, seeds: hosts.flatMap(({ id }) => (id === host.id ? [] : id)) });
  }
}
