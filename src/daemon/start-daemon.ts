// Starts the daemon's components in dependency order, and stops them in reverse.

import { openAudit } from "../features/audit/io/start-audit.ts";
import { startEvents } from "../features/events/io/start-events.ts";
import { leaveGossip, planDaemonStop, waitForProxyExit } from "../features/shutdown/io/leave.ts";
import { resignLeadership } from "../node/consensus/leadership.ts";
import { openRaftLog } from "../node/consensus/start-raft.ts";
import type { DaemonOptions } from "../node/context.ts";
import { startAnnouncing } from "../node/identity/announce-self.ts";
import { openNode } from "../node/open-node.ts";
import { applyOutboundSettings } from "../node/outbound-settings.ts";
import { startApi } from "./start-api.ts";
import { startFeatures } from "./start-features.ts";
import { startNode } from "./start-node.ts";

type StopOptions = { readonly keepProxy: boolean };

export type Daemon = AsyncDisposable & {
  /**
   * Transfers leadership and stops. Containers keep running, and with `keepProxy` so does the
   * proxy, unless the host is shutting down.
   */
  stop(options: StopOptions): Promise<void>;
  readonly isHostShuttingDown: () => boolean;
  /** How long `stop` may first take to extend the leases of volumes, or to hand them over. */
  readonly volumesLimitMs: (options: StopOptions) => number;
};

/** If a component fails to start, those already started are stopped. */
export async function startDaemon(options: DaemonOptions): Promise<Daemon> {
  await using onFailure = new AsyncDisposableStack();
  const resources = onFailure.use(new AsyncDisposableStack());

  resources.use(applyOutboundSettings(options.settings));
  const local = await openNode(options, resources);
  const storage = await openRaftLog(local);
  // Both journals record applied entries, so they open before Raft starts and close after it stops.
  const audit = await openAudit(local);
  const events = await startEvents(local, audit);
  const context = await startNode(local, storage, audit);
  const features = await startFeatures(context, events);
  await startApi(context, { ...features, audit, events });
  startAnnouncing(context);

  context.hasStarted.set(true);
  onFailure.move();
  const planStop = ({ keepProxy }: StopOptions) =>
    planDaemonStop(context, features, keepProxy ? "restart" : "interrupt");
  return {
    isHostShuttingDown: () => context.shutdown.isActive.get(),
    volumesLimitMs: (options) => planStop(options).limitMs,
    stop: async ({ keepProxy }) => {
      await planStop({ keepProxy }).run();
      await resignLeadership(context);
      await leaveGossip(context);
      const isHostShuttingDown = context.shutdown.isActive.get();
      const proxyPid = context.proxy.pid.get();
      if (isHostShuttingDown || !keepProxy) await context.proxy.stop();
      await resources.disposeAsync();
      // Only now, because the daemon's own peer connections pass through the proxy.
      if (isHostShuttingDown) await waitForProxyExit(proxyPid, context.clock);
    },
    [Symbol.asyncDispose]: () => resources.disposeAsync(),
  };
}
