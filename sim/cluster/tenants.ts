import { type Random, randomBelow, seededRandom } from "../../src/lib/index.ts";
import type { AppliedEntry } from "../../src/model/state/fsm/cluster-store.ts";
import { type Command, formatAuthor, serviceKeyOf } from "../../src/model/state/index.ts";
import type { SimCluster } from "./cluster.ts";
import { revocableToken } from "./revoked-client.ts";
import { SpecGenerator } from "./services.ts";

const namespaces = ["red", "blue"];
const rounds = 3;

/**
 * In some runs, two deploy tokens compete through random nodes for paths of one host name, and
 * release them again.
 */
export class Tenants {
  readonly #isEnabled: boolean;
  readonly #cluster: SimCluster;
  /** Separate, so that runs without tenants draw the same numbers. */
  readonly #random: Random;
  readonly #specs: SpecGenerator;

  constructor(cluster: SimCluster, seed: number) {
    this.#cluster = cluster;
    this.#random = seededRandom(seed ^ 0x7e4a47);
    this.#isEnabled = this.#random.next() < 0.1;
    this.#specs = new SpecGenerator(this.#random, {
      hasJobs: false,
      hasFences: false,
      hasPriorities: false,
    });
  }

  /** The commands that create their tokens, and set limits that snapshots must carry. */
  tokens(): readonly Command[] {
    if (!this.#isEnabled) return [];
    const tokens = namespaces.map(
      (id): Command => ({
        kind: "put_token",
        token: { ...revocableToken, id, role: "deploy", namespaces: [id] },
      }),
    );
    return [...tokens, { kind: "set_limits", limits: { namespaceBytes: 2 ** 20 } }];
  }

  competeWithin(ms: number): void {
    if (!namespaces.every((id) => this.#cluster.committed.tokens.has(id))) return;
    for (let round = 0; round < rounds; round += 1) {
      this.#cluster.queue.after(randomBelow(this.#random, ms), () => {
        for (const namespace of namespaces) this.#deploy(namespace);
      });
    }
  }

  #deploy(namespace: string): void {
    const { awake } = this.#cluster;
    const host = awake[randomBelow(this.#random, awake.length)];
    if (host === undefined) return;
    const fresh = this.#specs.create();
    const ingress = [{ host: "contested.test", path: `/${fresh.name}`, port: 80 }];
    const spec = {
      ...fresh,
      namespace,
      ingress,
      mode: { kind: "replicated", replicas: 0 } as const,
    };
    const author = formatAuthor(namespace);
    this.#cluster.submit(
      host,
      { kind: "put_services", specs: [spec], nowMs: host.process.clock.now() },
      {
        author,
        onOutcome: ({ kind }) => {
          if (kind === "accepted")
            this.#cluster.submit(
              host,
              { kind: "remove_services", services: [serviceKeyOf(spec)] },
              { author },
            );
        },
      },
    );
  }
}

/** Checks that a token never gets a host name that only other namespaces have had. */
export class OwnershipChecker {
  readonly #cluster: SimCluster;
  readonly #holders = new Map<string, Set<string>>();

  constructor(cluster: SimCluster) {
    this.#cluster = cluster;
  }

  applied({ command, authority }: AppliedEntry): void {
    if (command.kind !== "put_services") return;
    for (const { namespace, ingress } of command.specs) {
      for (const { host } of ingress) {
        const holders = this.#holders.getOrInsert(host, new Set([namespace]));
        if (
          (authority && "tokenId" in authority ? authority.tokenId : undefined) === namespace &&
          !holders.has(namespace)
        ) {
          this.#cluster.reportViolation(
            `the token for ${namespace} took ${host} from ${[...holders].join()}`,
          );
        }
        holders.add(namespace);
      }
    }
  }
}
