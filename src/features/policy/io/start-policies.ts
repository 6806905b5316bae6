import { bindHandlers } from "../../../api/server/handler.ts";
import { lazy } from "../../../lib/lazy.ts";
import { runWhile } from "../../../lib/run-while.ts";
import { automationsOf } from "../../../model/state/automation/records.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventRecorder } from "../../events/io/event-recorder.ts";
import { type PolicyDeps, policyHandlers } from "../policy-handlers.ts";

/** Serves the routes of admission policies. The rest loads once a policy exists. */
export function startPolicies(
  context: NodeContext,
  features: Omit<PolicyDeps, keyof NodeContext> & { readonly events: EventRecorder },
) {
  const { state, isLeader, policyGate, resources, clock, logger } = context;
  const deps = { ...features, ...context };
  const loadReviewer = lazy(async () =>
    (await import("../review.ts")).createReviewer({
      ...deps,
      note: (draft) => features.events.note(draft),
    }),
  );
  policyGate.attach(async (...args) => (await loadReviewer())(...args));
  resources.use(
    runWhile({
      name: "the recorder of image users",
      watch: [state, isLeader],
      isNeeded: () =>
        isLeader.get() &&
        automationsOf(state.get(), "policy").some(({ spec }) => spec.requiresNonRoot),
      start: async () => (await import("../image-users.ts")).startImageUserRecorder(deps),
      clock,
      logger,
    }),
  );
  return { handlers: bindHandlers(policyHandlers, deps) };
}
