// State that the middleware of all routes shares: passwords, compressors, rate limits and trusted
// proxies.

import type { ProxyConfiguration } from "../../control-protocol.ts";
import { AddressRanges } from "../../ip-address.ts";
import type { Buckets } from "../../rules/rate-limiter.ts";
import { Quota } from "../quota.ts";
import { Passwords } from "./passwords.ts";

/** Each uses up to 1 MB. Further responses are sent uncompressed. */
const compressorsMax = 128;

export class Gate implements Disposable {
  readonly passwords = new Passwords();
  readonly compressors = new Quota(compressorsMax);
  readonly #team: Pick<Gate, "buckets"> | undefined;
  #trusted: AddressRanges | undefined;
  #headerPorts: readonly number[] = [];

  constructor(team?: Pick<Gate, "buckets">) {
    this.#team = team;
  }

  /** The rate limit buckets that workers share, if there are several. */
  get buckets(): Buckets | undefined {
    return this.#team?.buckets;
  }

  configure({ trustedProxies = [], proxyProtocolPorts = [] }: ProxyConfiguration): void {
    this.#trusted = trustedProxies.length === 0 ? undefined : new AddressRanges(trustedProxies);
    this.#headerPorts = proxyProtocolPorts;
  }

  /** Whether the address is a trusted proxy for all routes. */
  trusts(address: string): boolean {
    return this.#trusted?.has(address) === true;
  }

  /** Whether trusted proxies send a PROXY header on this port. */
  expectsHeaderAt(port: number): boolean {
    return this.#headerPorts.includes(port);
  }

  [Symbol.dispose](): void {
    this.passwords[Symbol.dispose]();
  }
}
