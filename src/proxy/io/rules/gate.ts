import type { ProxyConfiguration } from "../../control-protocol.ts";
import { AddressRanges } from "../../ip-address.ts";
import type { Buckets } from "../../rules/rate-limiter.ts";
import { Quota } from "../quota.ts";
import { Passwords } from "./passwords.ts";

/** Each holds up to a megabyte. Answers beyond these go as they are. */
const compressorsMax = 128;

/** What the rules of all routes share. */
export class Gate implements Disposable {
  readonly passwords = new Passwords();
  readonly compressors = new Quota(compressorsMax);
  readonly #team: Pick<Gate, "buckets"> | undefined;
  #trusted: AddressRanges | undefined;
  #headerPorts: readonly number[] = [];

  constructor(team?: Pick<Gate, "buckets">) {
    this.#team = team;
  }

  /** Of rate limits, where several workers count together. */
  get buckets(): Buckets | undefined {
    return this.#team?.buckets;
  }

  configure({ trustedProxies = [], proxyProtocolPorts = [] }: ProxyConfiguration): void {
    this.#trusted = trustedProxies.length === 0 ? undefined : new AddressRanges(trustedProxies);
    this.#headerPorts = proxyProtocolPorts;
  }

  /** Whether that is a proxy whose word counts on every route. */
  trusts(address: string): boolean {
    return this.#trusted?.has(address) === true;
  }

  /** Whether trusted proxies speak the PROXY protocol there. */
  expectsHeaderAt(port: number): boolean {
    return this.#headerPorts.includes(port);
  }

  [Symbol.dispose](): void {
    this.passwords[Symbol.dispose]();
  }
}
