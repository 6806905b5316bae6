import {
  type Issuer,
  issuerTimeoutMs,
  type OrderStatus,
  type RenewalInfo,
} from "../../../src/features/certificates/types.ts";
import type { Clock } from "../../../src/lib/index.ts";
import { CertificateError } from "../../../src/model/state/certificates/errors.ts";
import { dayMs } from "../../../src/model/state/certificates/schedule.ts";

type Order = {
  readonly host: string;
  readonly url: string;
  status: "pending" | "ready" | "valid" | "invalid";
  keyPem?: string;
  isRevoked?: boolean;
};

type Environment = {
  readonly clock: Clock;
  /** Returns true with this probability while faults are enabled. */
  readonly faultOccurs: (chance: number) => boolean;
  /** A random delay: usually short, and at most `atMostMs`. */
  readonly delay: (atMostMs: number) => Promise<void>;
  readonly violated: (text: string) => void;
};

const failure = (code: CertificateError["code"], waitMs?: number) =>
  new CertificateError(code, { cause: code, remedy: "", waitMs });

/**
 * A simulated ACME issuer. Like pebble it accepts every order, but reports a duplicate of a live
 * one.
 */
export class SimIssuer {
  readonly #orders: Order[] = [];
  readonly #environment: Environment;
  /** Undefined until the key is first changed. */
  accountKeyPem: string | undefined;

  constructor(environment: Environment) {
    this.#environment = environment;
  }

  accountFor(host: string, signal: AbortSignal): Issuer {
    const { faultOccurs, delay } = this.#environment;
    /** A request that was sent arrives, even if its sender has aborted by then. */
    const call = async <T>(act: () => T): Promise<T> => {
      signal.throwIfAborted();
      await delay(issuerTimeoutMs);
      if (faultOccurs(0.03)) throw failure("away");
      const result = act();
      await delay(2_000);
      signal.throwIfAborted();
      if (faultOccurs(0.05)) throw failure("away");
      return result;
    };
    const advance = (url: string, from: Order["status"], to: Partial<Order>) =>
      call(() => {
        const order = this.#orders[Number(url)];
        if (order?.status === from) Object.assign(order, to);
      });
    return {
      order: (replacedPem) => call(() => this.#createOrder(host, replacedPem)),
      findOrder: () => call(() => this.#findLiveOrder(host)?.url),
      status: (url) => call(() => statusOf(this.#orders[Number(url)])),
      start: ({ url }) =>
        advance(url, "pending", { status: faultOccurs(0.2) ? "invalid" : "ready" }),
      finalize: (url, keyPem) => advance(url, "ready", { status: "valid", keyPem }),
    };
  }

  async changeAccountKey(oldKeyPem: string, nextKeyPem: string): Promise<void> {
    const { faultOccurs, delay } = this.#environment;
    await delay(issuerTimeoutMs);
    if (faultOccurs(0.2)) throw failure("away");
    if ((this.accountKeyPem ?? oldKeyPem) === oldKeyPem) this.accountKeyPem = nextKeyPem;
    await delay(2_000);
    if (faultOccurs(0.3)) throw failure("away");
  }

  revokeAll(): void {
    for (const order of this.#orders) order.isRevoked = order.status === "valid";
  }

  isRevoked(chainPem: string): boolean {
    return this.#orders.some(({ keyPem, isRevoked }) => keyPem === chainPem && isRevoked);
  }

  async renewalInfo(chainPem: string): Promise<RenewalInfo> {
    const { faultOccurs, delay } = this.#environment;
    const startMs = this.isRevoked(chainPem) ? 0 : 50 * dayMs;
    await delay(issuerTimeoutMs);
    if (faultOccurs(0.1)) throw failure("away");
    return { startMs, endMs: startMs + dayMs };
  }

  #findLiveOrder(host: string): Order | undefined {
    return this.#orders.find(
      (each) => each.host === host && each.status !== "invalid" && !each.isRevoked,
    );
  }

  #createOrder(host: string, replacedPem: string | undefined): string {
    const { faultOccurs, violated, clock } = this.#environment;
    if (this.#findLiveOrder(host)) violated(`two orders for ${host} at ${clock.monotonic()} ms`);
    const revoked = this.#orders.findLast((each) => each.host === host && each.isRevoked);
    if (replacedPem !== revoked?.keyPem) violated(`the order for ${host} replaces ${replacedPem}`);
    if (faultOccurs(0.05)) throw failure("limit", 90_000);
    const url = String(this.#orders.length);
    this.#orders.push({ host, url, status: "pending" });
    return url;
  }
}

/** In this simulation, a certificate is the text of its key. */
function statusOf(order: Order | undefined): OrderStatus {
  if (order === undefined || order.status === "invalid") throw failure("refused");
  const { host, url, status: kind, keyPem = "" } = order;
  if (kind === "valid") return { kind, chainPem: keyPem };
  if (kind === "ready") return { kind };
  const challenge = {
    host,
    url,
    type: "http-01",
    token: "",
    answer: "",
    isStarted: false,
  } as const;
  return { kind, challenges: [challenge] };
}
