// The API handler for `skein why`, which explains a service's placement and scaling.

import type { RouteResponse } from "../../api/contract/routes.ts";
import type { WhyView } from "../../api/contract/workloads/placement.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { namespaceViewer } from "../../api/server/rbac/checks.ts";
import { redactMessage, redactPendingView, redactStop } from "../../api/views/redact.ts";
import { type Abortable, type ServiceKey, serviceKey } from "../../lib/index.ts";
import type { Audience } from "../../model/reasons/redact.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import { redactEvents } from "../events/redact-event.ts";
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
    permission: { ...namespaceViewer, redact: redactWhy },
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

function redactWhy(view: RouteResponse<"why">, audience: Audience): RouteResponse<"why"> {
  const tasks = view.tasks.map((task) => redactStop(redactMessage(task, audience), audience));
  return { ...redactEvents(view, audience), tasks, pending: view.pending.map(redactPendingView) };
}
