// Decides when a running node changes its advertised address.

import { backoffMs, type Clock, type Logger } from "../../lib/index.ts";
import { splitPeerAddress } from "../../transport/io/peer-address.ts";
import { formatAddress, type Settings } from "../settings.ts";
import { configuredAddress } from "./advertise-address.ts";

/** The hosts that this node has advertised and then lost, oldest first. They survive a restart. */
export type FormerHosts = {
  readonly get: () => readonly string[];
  readonly set: (hosts: readonly string[]) => void;
};

export type AddressSelectorOptions = {
  readonly settings: Settings;
  readonly formerHosts: FormerHosts;
  /** Returns the host's current addresses. */
  readonly addresses: () => readonly string[];
  /** Whether the other nodes can reach this node at `HOST:PORT`. */
  readonly confirmAddress: (address: string) => Promise<boolean>;
  readonly clock: Pick<Clock, "monotonic">;
  readonly logger: Logger;
};

const maxFormerHosts = 8;
const retryBackoff = { initialMs: 1_000, maxMs: 30_000 };

/**
 * A host often has several addresses, of which the other nodes can reach only one. If its VPN goes
 * down, the routes suggest the public address, where the cluster port is closed. So a node changes
 * its address only after a peer has reached it at the new one, and prefers one that it had before.
 */
export class AddressSelector {
  readonly #options: AddressSelectorOptions;
  /** Set while no peer has confirmed the addresses that the node would rather use. */
  #unconfirmed:
    | { readonly candidates: string; readonly retries: number; readonly retryAtMs: number }
    | undefined;

  constructor(options: AddressSelectorOptions) {
    this.#options = options;
  }

  /** Whether it is time to call `select` again, because a firewall or route may have changed. */
  get isRetryDue(): boolean {
    if (this.#unconfirmed === undefined) return false;
    return this.#options.clock.monotonic() >= this.#unconfirmed.retryAtMs;
  }

  /**
   * Returns the address to advertise.
   * @param current The address that the node advertises now.
   * @param detected The address that the settings, interfaces and routes suggest.
   */
  async select(current: string, detected: string): Promise<string> {
    const { settings, formerHosts, confirmAddress } = this.#options;
    if (configuredAddress(settings) !== undefined) {
      // The operator's choice ends any preference for earlier addresses.
      if (formerHosts.get().length > 0) formerHosts.set([]);
      return detected;
    }
    const hasLostCurrent = hostOf(detected) !== hostOf(current);
    const candidates = new Set(this.#listReturnedAddresses(current));
    if (hasLostCurrent) candidates.add(detected);
    for (const candidate of candidates) {
      if (!(await confirmAddress(candidate))) continue;
      this.#unconfirmed = undefined;
      if (hasLostCurrent) this.#remember(hostOf(current));
      return candidate;
    }
    this.#scheduleRetry([...candidates], current);
    // With the same host, `detected` differs only if `--listen` has another port.
    return hasLostCurrent ? current : detected;
  }

  /** Lists the addresses that the node used before `current`, and that the host has again. */
  #listReturnedAddresses(current: string): readonly string[] {
    const { settings, formerHosts, addresses } = this.#options;
    const former = formerHosts.get();
    const position = former.indexOf(hostOf(current));
    const earlier = position < 0 ? former : former.slice(0, position);
    return earlier
      .filter((host) => addresses().includes(host))
      .map((host) => formatAddress({ host, port: settings.listen.port }));
  }

  #remember(host: string): void {
    const { formerHosts } = this.#options;
    if (formerHosts.get().includes(host)) return;
    formerHosts.set([...formerHosts.get(), host].slice(-maxFormerHosts));
  }

  #scheduleRetry(addresses: readonly string[], current: string): void {
    const { clock, logger } = this.#options;
    if (addresses.length === 0) {
      this.#unconfirmed = undefined;
      return;
    }
    const candidates = addresses.join(", ");
    const before = this.#unconfirmed;
    const retries = before?.candidates === candidates ? before.retries + 1 : 0;
    if (retries === 0) {
      logger.warn(
        { address: current, candidates },
        "keeping the advertised address until a peer reaches this node at another; to move it, open the cluster port there or set --advertise",
      );
    }
    const retryAtMs = clock.monotonic() + backoffMs(retries, retryBackoff);
    this.#unconfirmed = { candidates, retries, retryAtMs };
  }
}

function hostOf(address: string): string {
  return splitPeerAddress(address).host;
}
