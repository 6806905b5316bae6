import { runWhile } from "../../../../lib/run-while.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { Warnings } from "../../../../node/feature.ts";
import type { EventRecorder } from "../../../events/io/event-recorder.ts";
import { watchRefusals } from "../../../events/io/refusal-events.ts";
import type { ConnectivityBackend } from "../network-handlers.ts";
import { findMissingDiscoveryNotices, findUnenforcedPolicyNotices } from "./discovery-notices.ts";
import { findDiscoveryWarnings, readLocalDiscovery } from "./discovery-status.ts";
import { watchEngineNetwork } from "./engine-network-watch.ts";
import type { ForwardFilterWatch } from "./forward-filter-watch.ts";
import { serveRemoteProbes } from "./probe-protocol.ts";
import { checkReachability } from "./reach-view.ts";
import { TaskProber } from "./task-prober.ts";

/** Starts the network diagnostics: connectivity checks, and events for refused connections. */
export function startNetworkDiagnostics(
  context: NodeContext,
  events: EventRecorder,
): ConnectivityBackend & Pick<TaskProber, "checkDiscovery"> {
  const { self, settings, state, observations, network, proxy, clock, logger, resources } = context;
  resources.use(watchRefusals({ node: settings.name, proxy, events, clock, logger }));
  const local = {
    names: () => readLocalDiscovery(context),
    statuses: () => observations.get().reports.get(self)?.tasks ?? [],
  };
  const prober = new TaskProber({
    ...local,
    range: () => state.get().addresses?.range,
    isForwardingBlocked: watchForwardFilter(context),
  });
  const probeNode = serveRemoteProbes({ ...local, network, clock, prober });
  const probeContext = (signal: AbortSignal) => ({
    self,
    state: state.get(),
    observations: observations.get(),
    probeNode,
    signal,
  });
  return {
    reach: (from, target, { signal }) => checkReachability(probeContext(signal), from, target),
    listNotices: async (namespace, { signal }) => {
      const notices = [findMissingDiscoveryNotices, findUnenforcedPolicyNotices].map((find) =>
        find(probeContext(signal), namespace),
      );
      return (await Promise.all(notices)).flat();
    },
    checkDiscovery: (signal) => prober.checkDiscovery(signal),
  };
}

/** Returns a function that checks now. Only a node with an engine and discovery loads the watch. */
function watchForwardFilter(context: NodeContext): (signal: AbortSignal) => Promise<boolean> {
  const { proxy, runtimeKind, clock, logger, resources } = context;
  let watch: ForwardFilterWatch | undefined;
  const isNeeded = () => runtimeKind === "docker" && proxy.discovery.get()?.resolver !== undefined;
  const start = async () => {
    const { ForwardFilterWatch } = await import("./forward-filter-watch.ts");
    watch = new ForwardFilterWatch(context);
    return watch;
  };
  const name = "the forward filter check";
  resources.use(runWhile({ name, watch: [proxy.discovery], isNeeded, start, clock, logger }));
  return async (signal) => isNeeded() && (await watch?.refresh(signal)) === true;
}

/** Warns when service discovery or the engine's network does not work on this node as configured. */
export function discoveryWarnings(context: NodeContext): Warnings {
  const { self, settings, state, proxy, runtimeKind, clock } = context;
  const startedAtMs = clock.monotonic();
  const hasBridge = runtimeKind === "docker" && settings.names !== "off";
  const engineWarnings = hasBridge ? watchEngineNetwork(context) : () => [];
  return () => [
    ...findDiscoveryWarnings({
      self,
      state: state.get(),
      names: readLocalDiscovery(context),
      runtime: runtimeKind,
      configuredRange: settings.addressRange,
      awaitingProxyMs:
        proxy.discovery.get() === undefined
          ? Math.round(clock.monotonic() - startedAtMs)
          : undefined,
    }),
    ...engineWarnings(),
  ];
}
