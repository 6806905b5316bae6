// Detects a host firewall that drops forwarded connections between this node's containers.

import {
  backoffMs,
  type Controller,
  raceAbort,
  selectChanges,
  splitServiceKey,
  startController,
} from "../../../../lib/index.ts";
import type { NodeContext } from "../../../../node/context.ts";
import { type ForwardProbe, probeForwarding, readRulesDigest } from "./forward-probe.ts";

const checkEveryMs = 60_000;
/** A probe starts a process in a container. With unchanged rules, it is repeated only this often. */
const probeEveryMs = 60 * 60_000;
/** A container that has just started gives no verdict until the proxy has added its rules. */
const unknownBackoff = { initialMs: 1_000, maxMs: probeEveryMs };
const maxPairs = 2;

type WatchContext = Pick<
  NodeContext,
  "self" | "state" | "observations" | "isForwardingBlocked" | "clock" | "logger"
> & {
  readonly proxy: Pick<NodeContext["proxy"], "discovery">;
  readonly runtime: Pick<NodeContext["runtime"], "isBridgeIsolated">;
};

type BridgedContainer = ForwardProbe["source"] & { readonly namespace: string };

const realHost = { probeForwarding, readRulesDigest };

type LastProbe = {
  readonly rules: string;
  /** The paths that were tried in vain. Other containers may give a verdict. */
  readonly unknownPaths?: string;
  /** Monotonic clock. */
  readonly repeatAtMs: number;
};

/**
 * Keeps `isForwardingBlocked` current. The kernel forwards a service connection to a local replica
 * through the forward hook, which Docker's own bridged traffic skips. So a firewall can break those
 * connections on a host where Docker works. While it does, the proxy carries them.
 */
export class ForwardFilterWatch implements AsyncDisposable {
  readonly #context: WatchContext;
  readonly #host: typeof realHost;
  readonly #controller: Controller;
  #inFlight: Promise<void> | undefined;
  #lastProbe: LastProbe | undefined;
  #unknownVerdicts = 0;

  constructor(context: WatchContext, host = realHost) {
    const { observations, proxy, runtime, clock, logger } = context;
    this.#context = context;
    this.#host = host;
    this.#controller = startController({
      watch: [
        // The first two containers make a verdict possible. Further ones change nothing.
        selectChanges(observations, () => [Math.min(this.#listContainers().length, 2)]),
        selectChanges(proxy.discovery, (status) => [status?.way]),
        ...(runtime.isBridgeIsolated ? [runtime.isBridgeIsolated] : []),
      ],
      reconcile: () => this.#checkOnce(),
      resyncMs: checkEveryMs,
      retryMaxMs: checkEveryMs,
      failureMessage: "cannot check the host's forward filter",
      // The usual cause is a container that has just exited.
      failureLevel: "debug",
      clock,
      logger,
    });
  }

  /** Checks now, and returns whether forwarding is blocked. On failure, the last verdict holds. */
  async refresh(signal: AbortSignal): Promise<boolean> {
    this.#lastProbe = undefined;
    await raceAbort(this.#checkOnce(), signal).catch(() => undefined);
    return this.#context.isForwardingBlocked.get();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  /** Joins a check that is in progress, since probes must not overlap. */
  #checkOnce(): Promise<void> {
    this.#inFlight ??= this.#check().finally(() => {
      this.#inFlight = undefined;
    });
    return this.#inFlight;
  }

  async #check(): Promise<void> {
    const { proxy, runtime, clock } = this.#context;
    const discovery = proxy.discovery.get();
    if (discovery?.resolver === undefined) return;
    // With another backend or `icc: false`, the proxy carries these connections anyway.
    if (discovery.way !== "nftables" || runtime.isBridgeIsolated?.get() === true) {
      this.#context.isForwardingBlocked.set(false);
      this.#lastProbe = undefined;
      return;
    }
    const paths = choosePaths(this.#listContainers());
    if (paths.length === 0) return;
    const rules = await this.#host.readRulesDigest();
    const unknownPaths = JSON.stringify(paths);
    if (this.#hasChanged(rules, unknownPaths)) this.#unknownVerdicts = 0;
    else if (clock.monotonic() < (this.#lastProbe?.repeatAtMs ?? 0)) return;

    // Assume that there will be no verdict, so that a probe that throws backs off too.
    const delayMs = backoffMs(this.#unknownVerdicts, unknownBackoff);
    this.#unknownVerdicts += 1;
    this.#lastProbe = { rules, unknownPaths, repeatAtMs: clock.monotonic() + delayMs };
    for (const path of paths) {
      const probe = { ...path, resolver: discovery.resolver };
      const verdict = await this.#host.probeForwarding(probe, this.#controller.signal);
      if (verdict === "unknown") continue;
      this.#unknownVerdicts = 0;
      this.#lastProbe = { rules, repeatAtMs: clock.monotonic() + probeEveryMs };
      this.#record(verdict === "blocked");
      return;
    }
    this.#controller.wakeAfter(delayMs);
  }

  /** Whether a probe may have another result than the last one. */
  #hasChanged(rules: string, paths: string): boolean {
    const last = this.#lastProbe;
    if (last === undefined || last.rules !== rules) return true;
    return last.unknownPaths !== undefined && last.unknownPaths !== paths;
  }

  #record(isBlocked: boolean): void {
    const { isForwardingBlocked, logger } = this.#context;
    if (isBlocked === isForwardingBlocked.get()) return;
    isForwardingBlocked.set(isBlocked);
    if (isBlocked) {
      logger.warn(
        {},
        "a firewall drops forwarded connections between containers, so the proxy carries them; for the missing rule, run `skein doctor`",
      );
    } else {
      logger.info({}, "the firewall allows forwarded connections between containers again");
    }
  }

  #listContainers(): readonly BridgedContainer[] {
    const { self, state, observations } = this.#context;
    const containers: BridgedContainer[] = [];
    for (const { taskId, phase, network } of observations.get().reports.get(self)?.tasks ?? []) {
      const service = state.get().tasks.get(taskId)?.service;
      if (phase !== "running" || service === undefined) continue;
      if (network?.address === undefined || network.pid === undefined) continue;
      const { namespace } = splitServiceKey(service);
      containers.push({ address: network.address, pid: network.pid, namespace });
    }
    return containers;
  }
}

/**
 * Prefers two containers of one namespace, which may usually reach each other. The last resort is a
 * container's path to itself, which gives a verdict unless the host has bridge netfilter on.
 */
function choosePaths(
  containers: readonly BridgedContainer[],
): readonly Pick<ForwardProbe, "source" | "target">[] {
  const [first] = containers;
  if (first === undefined) return [];
  const pairs = [];
  for (const [source, target] of Map.groupBy(containers, ({ namespace }) => namespace).values()) {
    if (source && target) pairs.push({ source, target: target.address });
  }
  return [...pairs.slice(0, maxPairs), { source: first, target: first.address }];
}
