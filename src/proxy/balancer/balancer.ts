// The load balancer of one backend: affinity, canary split, outlier ejection and retry budget.

import { defaultBalance } from "../../model/spec/network/balance-spec.ts";
import type { Backend, Balancing } from "../route-table.ts";
import { closestTo, hashOf, StickyCookie, tokenOf } from "./affinity.ts";
import { EvenDraws } from "./even-draws.ts";
import { Pool, type Replica } from "./pool.ts";
import type { Stays } from "./stays.ts";

/** The retry budget accrues for at most this many requests, and starts full. */
const savedRequestsMax = 100;

/** The client attributes that affinity is based on. */
export type Asker = { readonly address: string; readonly stays?: Stays | undefined };

/**
 * Chooses among a backend's endpoints. In order of precedence: cookie or address affinity if
 * configured, the canary share, the replica that the connection is pinned to, and load.
 */
export class Balancer<E extends Replica> {
  readonly #proven: Pool<E>;
  readonly #canary: Pool<E>;
  readonly #draws: EvenDraws;
  #endpoints: readonly E[] = [];
  #balancing: Balancing = {};
  #canaryShare = 0;
  #cookie: StickyCookie | undefined;
  #byToken: ReadonlyMap<string, E> | undefined;
  #savedRequests = savedRequestsMax;

  /** `start` is the initial round-robin offset. It is random, so that nodes start differently. */
  constructor(endpoints: readonly E[], start: number) {
    this.#proven = new Pool(start);
    this.#canary = new Pool(start);
    this.#draws = new EvenDraws(start);
    this.replace(endpoints);
  }

  get size(): number {
    return this.#endpoints.length;
  }

  /** Defined if the backend uses cookie affinity. */
  get cookie(): StickyCookie | undefined {
    return this.#cookie;
  }

  get goesByAddress(): boolean {
    return this.#balancing.affinity === "address";
  }

  replace(endpoints: readonly E[], backend?: Omit<Backend, "endpoints">): void {
    const { service = "", balancing = {} } = backend ?? {};
    const { canary, affinity } = balancing;
    const { canaries = [], stable = [] } = Object.groupBy(endpoints, ({ taskId }) =>
      canary?.taskIds.includes(taskId) ? "canaries" : "stable",
    );
    this.#endpoints = endpoints;
    this.#balancing = balancing;
    this.#proven.replace(stable, balancing);
    this.#canary.replace(canaries, balancing);
    this.#canaryShare = canary?.share ?? 0;
    this.#cookie = affinity === "cookie" ? new StickyCookie(service) : undefined;
    this.#byToken = undefined;
  }

  /** Whether any endpoint is up. */
  isServing(nowMs: number): boolean {
    return this.#endpoints.some(({ health }) => !health.isDown(nowMs));
  }

  /** Returns the endpoint for a cookie token, unless it is unknown or down. */
  named(token: string | undefined, nowMs: number): E | undefined {
    if (token === undefined) return undefined;
    this.#byToken ??= new Map(this.#endpoints.map((each) => [tokenOf(each.taskId), each]));
    const endpoint = this.#byToken.get(token);
    return endpoint?.health.isDown(nowMs) ? undefined : endpoint;
  }

  /** Picks the endpoint for a request's first attempt. */
  first(nowMs: number, asker: Asker, token?: string): E | undefined {
    if (this.#savedRequests < savedRequestsMax) this.#savedRequests += 1;
    const named = this.named(token, nowMs);
    if (named !== undefined) return named;
    const stays = this.#staysOf(asker);
    if (stays === undefined) return this.next(nowMs, undefined, asker);
    const pool = this.#drawPool();
    const kept = stays.find(pool, nowMs);
    if (kept !== undefined) return kept;
    const picked = pool.pick(nowMs);
    if (picked === undefined) return this.#any(nowMs);
    stays.keep(pool, picked, nowMs);
    return picked;
  }

  /**
   * Picks an endpoint that is not in `tried`. If all the rest are ejected, picks the one whose
   * backoff ends first rather than fail outright.
   */
  next(nowMs: number, tried?: ReadonlySet<E>, asker?: Asker): E | undefined {
    const wanted =
      asker !== undefined && this.goesByAddress
        ? this.#closestTo(hashOf(asker.address), nowMs, tried)
        : this.#drawPool().pick(nowMs, tried);
    return wanted ?? this.#any(nowMs, tried);
  }

  /** Pins the client's connection to the endpoint that a retry ended up at. */
  moved(asker: Asker, endpoint: E, nowMs: number): void {
    const pool = this.#canary.replicas.includes(endpoint) ? this.#canary : this.#proven;
    this.#staysOf(asker)?.keep(pool, endpoint, nowMs);
  }

  /**
   * Records a response for outlier detection. At most half of the endpoints are ejected: wider
   * failures have a common cause, and the rest would be overloaded.
   */
  answered({ health }: E, status: number, clock: { readonly nowMs: () => number }): void {
    const isError = status >= 500 && status <= 504 && status !== 501;
    if (!isError && health.isSound) return;
    const nowMs = clock.nowMs();
    health.succeeded(nowMs);
    if (health.isAside(nowMs)) return;
    if (!isError) {
      health.answeredWell(nowMs);
      return;
    }
    const { maxFails = defaultBalance.maxFails } = this.#balancing;
    if (maxFails === 0 || health.answeredBadly() < maxFails) return;
    const out = this.#endpoints.filter((each) => each.health.isEjected(nowMs)).length;
    if (out + 1 <= this.size / 2) health.setAside(nowMs);
  }

  /** Takes one retry from the budget. Returns false if it is exhausted. */
  spendRetry(): boolean {
    const price = 1 / (this.#balancing.retryBudget ?? defaultBalance.retryBudget);
    if (this.#savedRequests < price) return false;
    this.#savedRequests -= price;
    return true;
  }

  #staysOf({ stays }: Asker): Stays | undefined {
    return this.#balancing.isPerRequest || this.goesByAddress ? undefined : stays;
  }

  #drawPool(): Pool<E> {
    const share = this.#canaryShare;
    return share > 0 && this.#draws.next() < share ? this.#canary : this.#proven;
  }

  #closestTo(client: number, nowMs: number, tried: ReadonlySet<E> | undefined): E | undefined {
    const isUsable = (each: E) => !(tried?.has(each) || each.health.isDown(nowMs));
    const { replicas } = client / 2 ** 32 < this.#canaryShare ? this.#canary : this.#proven;
    return closestTo(client, replicas, isUsable) ?? closestTo(client, this.#endpoints, isUsable);
  }

  #any(nowMs: number, tried?: ReadonlySet<E>): E | undefined {
    return (
      this.#proven.pick(nowMs, tried) ??
      this.#canary.pick(nowMs, tried) ??
      this.#proven.lastChance(tried) ??
      this.#canary.lastChance(tried)
    );
  }
}
