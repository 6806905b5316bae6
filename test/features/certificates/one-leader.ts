// Runs the real issuing loop of one leader in virtual time, against an issuer that a test scripts.

import { VirtualTime } from "../../../sim/virtual-time.ts";
import { startIssuing } from "../../../src/features/certificates/issuing-loop.ts";
import {
  acmeChallengeTypes,
  type ChallengeType,
  type Issuer,
  type IssuingDeps,
  type OrderStatus,
  type ValidationPlan,
} from "../../../src/features/certificates/types.ts";
import { Cell, seededRandom, silentLogger } from "../../../src/lib/index.ts";
import { CertificateError } from "../../../src/model/state/certificates/errors.ts";
import { apply } from "../../../src/model/state/fsm/apply.ts";
import {
  type ClusterState,
  type Command,
  getStoredHost,
  maxClusterVersion,
} from "../../../src/model/state/index.ts";
import { clockOf, fakeCrypto } from "./sim-world.ts";
import { issuer, routing, rule } from "./states.ts";

export const host = "a.test";
export const minuteMs = 60_000;

type Verdict = "ready" | "pending" | "processing" | "refused";
type Order = { type?: ChallengeType; keyPem?: string };

export class OneLeader {
  readonly #time = new VirtualTime();
  readonly state: Cell<ClusterState>;
  readonly deps: IssuingDeps;
  readonly orders: Order[] = [];
  plan: ValidationPlan = { types: ["http-01", "tls-alpn-01"], deadAddresses: [] };
  /** The status of an order once its challenge has been started. */
  judge: (type: ChallengeType) => Verdict = () => "ready";

  constructor(overrides: Partial<IssuingDeps> = {}) {
    this.state = new Cell<ClusterState>({ ...routing([rule(host)]), rules: maxClusterVersion });
    this.deps = {
      state: this.state,
      isLeader: new Cell(true),
      issuer: new Cell(issuer),
      submit: async (command) => this.commit(command),
      seal: (_name, box) => ({ key: "", box }),
      open: (_name, { box }) => box,
      valueSets: { open: async () => new Map() },
      crypto: fakeCrypto(),
      connect: async () => this.#createIssuer(),
      changeAccountKey: async () => undefined,
      fetchRenewalInfo: async () => undefined,
      random: seededRandom(1),
      planValidation: async () => this.plan,
      present: async () => new AsyncDisposableStack(),
      clock: clockOf(this.#time),
      logger: silentLogger,
      ...overrides,
    };
    startIssuing(this.deps);
  }

  get stored() {
    return getStoredHost(this.state.get(), host);
  }

  /** The challenge type of each order so far. */
  get triedTypes() {
    return this.orders.map(({ type }) => type);
  }

  commit(command: Command) {
    const before = this.state.get();
    const { state, outcome } = apply(before, before.index + 1, command);
    this.state.set(state);
    this.#time.markPendingWork();
    return outcome;
  }

  async pass(ms: number): Promise<void> {
    this.#time.markPendingWork();
    await this.#time.advanceTo(this.#time.queue.now + ms);
  }

  #createIssuer(): Issuer {
    const update = async (url: string, fields: Order) => {
      this.orders[Number(url)] = { ...this.orders[Number(url)], ...fields };
    };
    return {
      order: async () => String(this.orders.push({}) - 1),
      findOrder: async () => undefined,
      status: async (url) => this.#statusOf(url),
      start: ({ url, type }) => update(url, { type }),
      finalize: (url, keyPem) => update(url, { keyPem }),
    };
  }

  #statusOf(url: string): OrderStatus {
    const { type: started, keyPem } = this.orders[Number(url)] ?? {};
    if (keyPem !== undefined) return { kind: "valid", chainPem: keyPem };
    const kind = started === undefined ? "pending" : this.judge(started);
    if (kind === "refused") throw new CertificateError(kind, { cause: "Timeout", remedy: "Look." });
    if (kind !== "pending") return { kind };
    const challenges = acmeChallengeTypes.map((type) => {
      return { host, url, type, token: "", answer: "", isStarted: type === started };
    });
    return { kind, challenges };
  }
}
