import type { NodeContext } from "../../../../node/context.ts";
import type { Warnings } from "../../../../node/feature.ts";
import type { EventRecorder } from "../../../events/io/event-recorder.ts";
import { watchRefusals } from "../../../events/io/refusal-events.ts";
import type { NamesBackend } from "../network-handlers.ts";
import { watchEngineNetwork } from "./engine-network-watch.ts";
import { namelessNotices, unenforcedNotices } from "./nameless.ts";
import { OnSite } from "./on-site.ts";
import { namesWarnings, ownNames } from "./own-names.ts";
import { reachView } from "./reach-view.ts";
import { serveVisits } from "./visits.ts";

/** Starts the network diagnostics: connectivity checks, and events for refused connections. */
export function startInquiries(
  context: NodeContext,
  events: EventRecorder,
): NamesBackend & Pick<OnSite, "examine"> {
  const { self, settings, state, observations, network, proxy, clock, logger, resources } = context;
  resources.use(watchRefusals({ node: settings.name, proxy, events, clock, logger }));
  const here = {
    names: () => ownNames(context),
    statuses: () => observations.get().reports.get(self)?.tasks ?? [],
  };
  const onSite = new OnSite({ ...here, range: () => state.get().addresses?.range });
  const visit = serveVisits({ ...here, network, clock, onSite });
  const inquiry = (signal: AbortSignal) => ({
    self,
    state: state.get(),
    observations: observations.get(),
    visit,
    signal,
  });
  return {
    reach: (from, target, { signal }) => reachView(inquiry(signal), from, target),
    nameless: async (namespace, { signal }) => {
      const asked = [namelessNotices, unenforcedNotices].map((ask) =>
        ask(inquiry(signal), namespace),
      );
      return (await Promise.all(asked)).flat();
    },
    examine: (signal) => onSite.examine(signal),
  };
}

/** Warns when service discovery or the engine's network does not work on this node as configured. */
export function discoveryWarnings(context: NodeContext): Warnings {
  const { self, settings, state, proxy, runtimeKind, clock } = context;
  const startedAtMs = clock.monotonic();
  const hasBridge = runtimeKind === "docker" && settings.names !== "off";
  const engineWarnings = hasBridge ? watchEngineNetwork(context) : () => [];
  return () => [
    ...namesWarnings({
      self,
      state: state.get(),
      names: ownNames(context),
      runtime: runtimeKind,
      askedRange: settings.addressRange,
      unheardForMs:
        proxy.names.get() === undefined ? Math.round(clock.monotonic() - startedAtMs) : undefined,
    }),
    ...engineWarnings(),
  ];
}
