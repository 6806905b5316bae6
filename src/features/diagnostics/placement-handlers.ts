import type { WhyView } from "../../api/contract/workloads/placement.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { namespaceViewer } from "../../api/server/rbac/checks.ts";
import { type Abortable, type ServiceKey, serviceKey } from "../../lib/index.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import { whyView } from "./planning.ts";

export type PlacementDeps = FactsSource &
  Pick<NodeContext, "clock"> & {
    readonly recentEvents: (
      service: ServiceKey,
      options: Abortable,
    ) => Promise<Pick<WhyView, "events" | "unreachable">>;
    readonly explainScaling: (
      service: ServiceKey,
      options: Abortable,
    ) => Promise<Pick<WhyView, "scaling">>;
  };

export const placementHandlers: Handlers<"placement", PlacementDeps> = {
  why: {
    permission: namespaceViewer,
    handle: async ({ params, signal }, { facts, clock, recentEvents, explainScaling }) => {
      const service = serviceKey(params.namespace, params.name);
      const view = whyView(facts(), service, clock.now());
      const [events, scaling] = await Promise.all([
        recentEvents(service, { signal }),
        explainScaling(service, { signal }),
      ]);
      return { ...view, ...events, ...scaling };
    },
  },
};
