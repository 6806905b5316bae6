// Reconciles this node's keepalived with the cluster's floating address, and reports on it.

import {
  type Abortable,
  type Cell,
  CodedError,
  codeOf,
  messageOf,
  selectChanges,
  startController,
} from "../../../lib/index.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import { nodeWarning } from "../../../model/reasons/warning.ts";
import type { VrrpReport } from "../../../model/state/automation/public-address.ts";
import { sameValue } from "../../../model/state/index.ts";
import { findAddressRecord } from "../../../model/state/network/address-holders.ts";
import type { NodeContext } from "../../../node/context.ts";
import { localClusterAddress } from "../../../node/start-proxy.ts";
import { probeReadiness } from "../../../proxy/io/listeners/probe-readiness.ts";
import { type ProxyAddress, strictTarget } from "../../../proxy/readiness.ts";
import type { KeepalivedSettings, VrrpInterfaces } from "../keepalived-config.ts";
import { isUnknownToHolder, planVrrp, type VrrpPlan } from "../plan-vrrp.ts";
import { type ClusterView, isIsolated, mayHolderBeCutOff, rankNode } from "../vrrp-rank.ts";
import { GatewayCheck } from "./gateway-check.ts";
import {
  assertCanStart,
  chooseInterfaces,
  isKeepalivedInstalled,
  listLocalAddresses,
} from "./inspect-host.ts";
import { Keepalived } from "./keepalived.ts";

/** keepalived need not be this daemon's child, so neither its exit nor a move raises an event. */
const pollMs = 1_000;
/** An earlier exit counts as a failed start, whose retries back off. */
const minUptimeMs = 500;

type Context = Pick<
  NodeContext,
  | "self"
  | "state"
  | "observations"
  | "isSettled"
  | "isReady"
  | "settings"
  | "paths"
  | "clock"
  | "logger"
>;

export type VrrpStatus = {
  readonly report: Cell<VrrpReport | undefined>;
  readonly warning: Cell<NodeWarning | undefined>;
  /** True until a pass has found that nothing is left to run or to clean up. */
  readonly isInUse: Cell<boolean>;
};

/** Disposing leaves keepalived running, so that a daemon restart does not move the address. */
export function startVrrpController(context: Context, status: VrrpStatus): AsyncDisposable {
  const { self, state, observations, isSettled, isReady, paths, clock, logger } = context;
  const keepalived = new Keepalived(paths);
  const proxy = localClusterAddress(context.settings);
  const readView = () => ({ self, state: state.get(), observations: observations.get() });

  /** Set while this node is isolated. */
  let gatewayCheck: GatewayCheck | undefined;

  /** Returns the reason if this host's network keeps it from holding the address. */
  async function converge(options: Abortable): Promise<Error | undefined> {
    if (keepalived.applied && !keepalived.isRunning) {
      logger.warn({ log: paths.keepalivedLog }, "keepalived has exited; see its log");
      await keepalived.stop(options);
    }
    if (!(isSettled.get() && isReady.get())) return undefined;
    const { applied } = keepalived;
    const plan = planVrrp(readView(), applied?.peers ?? []);
    const isApplied = plan && plan.address === applied?.address && plan.source === applied.source;
    if (!isApplied) await keepalived.stop(options);
    status.isInUse.set(plan !== undefined);
    if (plan === undefined) return undefined;

    const interfaces = findInterfaces(plan);
    if (interfaces instanceof Error) {
      // Its own check takes longer, and does not cover the address's subnet. The only candidate
      // keeps running, since it has nobody to yield to.
      if (plan.peers.length > 0) await keepalived.stop(options);
      return interfaces;
    }
    const reachesGateway = await checkGateway({ ...plan, ...interfaces }, options);
    const rank = rankNode(readView(), { isHolder: hasAddress(plan.address), reachesGateway });
    const settings = { ...plan, ...interfaces, ...rank, proxy };
    if (isApplied) keepalived.update(settings);
    else await start(settings, options);
    return undefined;
  }

  async function checkGateway(route: VrrpPlan & VrrpInterfaces, options: Abortable) {
    if (route.peers.length === 0 || !isIsolated(readView())) {
      gatewayCheck = undefined;
      return false;
    }
    gatewayCheck ??= new GatewayCheck(clock);
    return await gatewayCheck.isReachable(route, options);
  }

  async function start(settings: KeepalivedSettings, options: Abortable): Promise<void> {
    assertCanStart(settings.address, listLocalAddresses());
    if (!isKeepalivedInstalled())
      throw new CodedError("not_installed", "keepalived is not installed");
    if (isUnknownToHolder(readView(), settings.source)) return;
    await keepalived.start(settings, options);
    await clock.sleep(minUptimeMs, options);
    if (!keepalived.isRunning) throw new Error(`keepalived exited; see ${paths.keepalivedLog}`);
  }

  function publish(report: VrrpReport | undefined): void {
    if (sameValue(report, status.report.get())) return;
    logger.info({ ...report }, report ? "floating address status changed" : "keepalived stopped");
    status.report.set(report);
  }

  const controller = startController({
    watch: [
      isSettled,
      isReady,
      selectChanges(state, (current) => [current.nodes, findAddressRecord(current)]),
      selectChanges(observations, ({ members }) => [members]),
    ],
    reconcile: async (options) => {
      try {
        // A problem of the network is no failure to back off from: each poll looks for its end.
        const problem = await converge(options);
        status.warning.set(problem && toWarning(problem));
      } catch (error) {
        if (!options.signal.aborted) status.warning.set(toWarning(error));
        throw error;
      } finally {
        if (!options.signal.aborted)
          publish(await observe(keepalived, { view: readView(), proxy }, options));
      }
      if (status.isInUse.get()) controller.wakeAfter(pollMs);
    },
    retryMaxMs: 10_000,
    failureMessage: "cannot run keepalived for the floating address; will retry",
    clock,
    logger,
  });
  return controller;
}

/** Returns this node's report, or undefined if it runs no keepalived. */
async function observe(
  keepalived: Keepalived,
  { view, proxy }: { readonly view: ClusterView; readonly proxy: ProxyAddress },
  options: Abortable,
): Promise<VrrpReport | undefined> {
  const { applied } = keepalived;
  if (applied === undefined || !keepalived.isRunning) return undefined;
  const { address, peers } = applied;
  if (hasAddress(address)) {
    const readiness = await probeReadiness(proxy, { ...options, target: strictTarget });
    // The address may have left while a frozen proxy kept the check waiting.
    if (!hasAddress(address)) return { isHolder: false, peers };
    return { isHolder: true, peers, ...(readiness !== "ready" && { unready: readiness }) };
  }
  if (!mayHolderBeCutOff(view)) return { isHolder: false, peers };
  const advertiser = await keepalived.findAdvertiser(options);
  return { isHolder: false, peers, ...(advertiser && { advertiser }) };
}

function hasAddress(address: string): boolean {
  return listLocalAddresses().some((own) => own.address === address);
}

function findInterfaces(plan: VrrpPlan): VrrpInterfaces | Error {
  try {
    return chooseInterfaces(plan, listLocalAddresses());
  } catch (error) {
    return new Error(messageOf(error));
  }
}

function toWarning(error: unknown): NodeWarning {
  const summary = (node = "this node") =>
    `${node} cannot hold the floating address: ${messageOf(error)}`;
  if (codeOf(error) === "not_installed") {
    const command = "sudo apt-get install keepalived";
    return nodeWarning("keepalived_missing", summary, { remedy: "Install it", command });
  }
  return nodeWarning("keepalived_failed", summary, {
    remedy: "Fix that, or set the address again with a --constraint that excludes the node",
  });
}
