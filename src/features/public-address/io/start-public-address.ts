// Starts what directs clients to ready nodes. keepalived and the hook are loaded when they are set.

import { existsSync } from "node:fs";
import { bindHandlers } from "../../../api/server/handler.ts";
import { Cell } from "../../../lib/index.ts";
import { timeoutSignal } from "../../../lib/io/system.ts";
import { runWhile } from "../../../lib/run-while.ts";
import type { NodeWarning } from "../../../model/reasons/schemas.ts";
import type { VrrpReport } from "../../../model/state/automation/public-address.ts";
import {
  findActiveAddress,
  findFloatingAddress,
  publicAddressName,
} from "../../../model/state/network/address-holders.ts";
import type { NodeContext } from "../../../node/context.ts";
import { createProxyProbe } from "../../../node/probe-proxy.ts";
import { localClusterAddress } from "../../../node/start-proxy.ts";
import { probeReadiness } from "../../../proxy/io/listeners/probe-readiness.ts";
import type { ProbeProxy } from "../../../proxy/readiness-tracker.ts";
import { serveUnary } from "../../../transport/index.ts";
import type { AutomationCredentials } from "../../secrets/io/automation-credentials.ts";
import { addressHandlers } from "../address-handlers.ts";
import { inspectionProtocol } from "../check-address.ts";
import { awaitWithdrawal } from "../withdraw.ts";
import type { VrrpStatus } from "./vrrp-controller.ts";

/** Shorter than a planned stop waits for its `withdraw` steps. */
const hookTimeoutMs = 25_000;
const releaseTimeoutMs = 10_000;

export function startPublicAddress(nodeContext: NodeContext, vault: AutomationCredentials) {
  const context = { ...nodeContext, logger: nodeContext.logger.child({ part: "address" }) };
  const ownProxy = localClusterAddress(context.settings);
  const probe = createProxyProbe(context);
  const { report, warning } = superviseKeepalived(context);
  runHookOnLeader(context, vault, probe);
  context.shutdown.addStep({
    stage: "withdraw",
    name: "direct clients to other nodes",
    run: (options) =>
      awaitWithdrawal(
        {
          ...context,
          isProxyReady: async () => (await probeReadiness(ownProxy, options)) === "ready",
          hasQuorum: () => context.raft.status.get().hasQuorum,
        },
        options,
      ),
  });
  const inspect = serveUnary(context, inspectionProtocol, async (request, options) =>
    (await import("./inspect-host.ts")).inspectHost(request, options),
  );
  const sealToken = (token: string | undefined) => vault.seal(publicAddressName, { token });
  return {
    report,
    warnings: () => [warning.get() ?? []].flat(),
    handlers: bindHandlers(addressHandlers, { ...context, inspect, probe, sealToken }),
  };
}

function superviseKeepalived(context: NodeContext): VrrpStatus {
  const { state, paths, clock, logger, resources } = context;
  const status = {
    report: new Cell<VrrpReport | undefined>(undefined),
    warning: new Cell<NodeWarning | undefined>(undefined),
    isInUse: new Cell(existsSync(paths.keepalived)),
  };
  // keepalived outlives the daemon only if the proxy does.
  resources.defer(async () => {
    const isLeaving = context.removedBy.get() !== undefined || context.shutdown.isActive.get();
    const keepsProxy = !isLeaving && existsSync(paths.proxySocket);
    if (keepsProxy || !status.isInUse.get()) return;
    const { Keepalived } = await import("./keepalived.ts");
    await new Keepalived(paths).stop({ signal: timeoutSignal(releaseTimeoutMs) });
  });
  resources.use(
    runWhile({
      name: "the floating address",
      watch: [state, status.isInUse],
      isNeeded: () => status.isInUse.get() || findFloatingAddress(state.get()) !== undefined,
      start: async () =>
        (await import("./vrrp-controller.ts")).startVrrpController(context, status),
      clock,
      logger,
    }),
  );
  return status;
}

function runHookOnLeader(context: NodeContext, vault: AutomationCredentials, probe: ProbeProxy) {
  const { state, isLeader, clock, logger, resources } = context;
  const start = async () => {
    const { startAddressHook } = await import("../address-hook.ts");
    const { callHook } = await import("../../../lib/io/call-hook.ts");
    return startAddressHook({
      ...context,
      probe,
      callHook: async (record, message, { signal }) => {
        const { hook } = record.spec;
        const token = vault.open(record)["token"];
        if (hook) await callHook(hook, message, { clock, signal, timeoutMs: hookTimeoutMs, token });
      },
    });
  };
  resources.use(
    runWhile({
      name: "the address hook",
      watch: [state, isLeader],
      isNeeded: () => isLeader.get() && findActiveAddress(state.get())?.spec.hook !== undefined,
      start,
      clock,
      logger,
    }),
  );
}
