// Fails the readiness check of a proxy that serves badly, but only while another one serves well.
// A fault that all nodes share must not take the public address away.

import { abortOnDispose } from "../../../lib/index.ts";
import { type Impairment, type ProxyAddress, strictTarget } from "../../readiness.ts";
import { probeReadiness } from "./probe-readiness.ts";

/** Longer than a restart or an upgrade. By then, the cluster has replaced this node's tasks. */
export const unattendedLimitMs = 120_000;

type Options = {
  readonly isDaemonAttached: () => boolean;
  readonly isIngressPortClosed: () => boolean;
  readonly peers: () => readonly ProxyAddress[];
};

export class ImpairmentMonitor implements Disposable {
  readonly #options: Options;
  readonly #resources = new DisposableStack();
  readonly #signal = abortOnDispose(this.#resources);
  #attendedAtMs: number | undefined;
  #impairment: Impairment | undefined;
  #hasHealthyPeer = false;
  /** Peers are probed only while something checks this proxy. */
  #wasChecked = false;
  #isProbing = false;

  constructor(options: Options) {
    this.#options = options;
  }

  /** Returns why a check fails, if it does. A strict check ignores the state of the peers. */
  check(isStrict: boolean): Impairment | undefined {
    if (isStrict) return this.#impairment;
    this.#wasChecked = true;
    return this.#hasHealthyPeer ? this.#impairment : undefined;
  }

  async sweep(nowMs: number): Promise<void> {
    this.#impairment = this.#findImpairment(nowMs);
    if (this.#impairment === undefined) this.#hasHealthyPeer = false;
    else if (this.#wasChecked && !this.#isProbing) await this.#probePeers();
  }

  [Symbol.dispose](): void {
    this.#resources.dispose();
  }

  #findImpairment(nowMs: number): Impairment | undefined {
    const { isDaemonAttached, isIngressPortClosed } = this.#options;
    if (this.#attendedAtMs === undefined || isDaemonAttached()) this.#attendedAtMs = nowMs;
    if (nowMs - this.#attendedAtMs >= unattendedLimitMs) return "no-daemon";
    return isIngressPortClosed() ? "port-closed" : undefined;
  }

  async #probePeers(): Promise<void> {
    this.#wasChecked = false;
    this.#isProbing = true;
    const options = { signal: this.#signal, target: strictTarget };
    const probes = this.#options.peers().map((peer) => probeReadiness(peer, options));
    const results = await Promise.allSettled(probes);
    this.#hasHealthyPeer = results.some(
      (result) => result.status === "fulfilled" && result.value === "ready",
    );
    this.#isProbing = false;
  }
}
