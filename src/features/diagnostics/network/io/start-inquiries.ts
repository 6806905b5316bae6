import type { ReadableCell } from "../../../../lib/index.ts";
import { systemClock as clock } from "../../../../lib/io/system.ts";
import type { Observations } from "../../../../model/state/index.ts";
import type { Base } from "../../../../node/base.ts";
import type { ProxyClient } from "../../../../proxy/io/control/proxy-client.ts";
import type { PeerNetwork } from "../../../../transport/index.ts";
import type { EventRecorder } from "../../../events/io/event-recorder.ts";
import { watchRefusals } from "../../../events/io/refusal-events.ts";
import type { NamesBackend } from "../network-handlers.ts";
import { namelessNotices, unenforcedNotices } from "./nameless.ts";
import { OnSite } from "./on-site.ts";
import { ownNames } from "./own-names.ts";
import { reachView } from "./reach-view.ts";
import { serveVisits } from "./visits.ts";

/** What people are told of names: the calls that were refused, and answers to their questions. */
export function startInquiries(
  base: Base,
  parts: {
    readonly network: PeerNetwork;
    readonly observations: ReadableCell<Observations>;
    readonly proxy: ProxyClient;
    readonly events: EventRecorder;
    readonly starting: AsyncDisposableStack;
  },
): NamesBackend & Pick<OnSite, "examine"> {
  const { self, store, settings, logger } = base;
  const { network, observations, proxy, events, starting } = parts;
  starting.use(watchRefusals({ node: settings.name, proxy, events, clock, logger }));
  const here = {
    names: () => ownNames(base, proxy),
    statuses: () => observations.get().reports.get(self)?.tasks ?? [],
  };
  const onSite = new OnSite({ ...here, range: () => store.state.get().addresses?.range });
  const visit = serveVisits({ ...here, network, onSite });
  const inquiry = (signal: AbortSignal) => ({
    self,
    state: store.state.get(),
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
