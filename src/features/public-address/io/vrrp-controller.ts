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
import { isUnknownToHolder, planVrrp, type VrrpPlan } from "../plan-vrrp.ts";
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
  const readInputs = () => ({ self, state: state.get(), observations: observations.get() });

  async function converge(options: Abortable): Promise<void> {
    if (keepalived.applied && !keepalived.isRunning) {
      logger.warn({ log: paths.keepalivedLog }, "keepalived has exited; see its log");
      await keepalived.stop(options);
    }
    if (!(isSettled.get() && isReady.get())) return;
    const { applied } = keepalived;
    const plan = planVrrp(readInputs(), applied?.peers ?? []);
    if (plan && plan.address === applied?.address && plan.source === applied.source) {
      keepalived.update({ ...plan, ...chooseInterfaces(plan, listLocalAddresses()), proxy });
      return;
    }
    await keepalived.stop(options);
    status.isInUse.set(plan !== undefined);
    if (plan) await start(plan, options);
  }

  async function start(plan: VrrpPlan, options: Abortable): Promise<void> {
    const local = listLocalAddresses();
    const interfaces = chooseInterfaces(plan, local);
    assertCanStart(plan.address, local);
    if (!isKeepalivedInstalled())
      throw new CodedError("not_installed", "keepalived is not installed");
    if (isUnknownToHolder(readInputs(), plan.source)) return;
    await keepalived.start({ ...plan, ...interfaces, proxy }, options);
    await clock.sleep(minUptimeMs, options);
    if (!keepalived.isRunning) throw new Error(`keepalived exited; see ${paths.keepalivedLog}`);
  }

  function publish(): void {
    const { applied } = keepalived;
    const report =
      applied && keepalived.isRunning
        ? {
            isHolder: listLocalAddresses().some(({ address }) => address === applied.address),
            peers: applied.peers,
          }
        : undefined;
    if (sameValue(report, status.report.get())) return;
    logger.info({ ...report }, report ? "floating address status changed" : "keepalived stopped");
    status.report.set(report);
  }

  const controller = startController({
    watch: [
      isSettled,
      isReady,
      selectChanges(state, (current) => [current.nodes, findAddressRecord(current)]),
    ],
    reconcile: async (options) => {
      try {
        await converge(options);
        status.warning.set(undefined);
      } catch (error) {
        if (!options.signal.aborted) status.warning.set(toWarning(error));
        throw error;
      } finally {
        publish();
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
