import { bindHandlers } from "../../../api/server/handler.ts";
import { coalesceChanges } from "../../../lib/coalesce.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { Scheduling } from "../../../node/start-scheduler.ts";
import { isPortTaken } from "../../../proxy/controller/io/host-ports.ts";
import type { ApplyDeps } from "../apply-services.ts";
import { jobHandlers } from "../job-handlers.ts";
import { type KeepClaims, namespaceHandlers } from "../namespace-handlers.ts";
import { ownerHandlers } from "../owner-handlers.ts";
import { planHandlers } from "../plan-handlers.ts";
import { releaseHandlers } from "../release-handlers.ts";
import { createDeployReview, type ReviewDeps } from "../review/deploy-review.ts";
import { rolloutHandlers } from "../rollout-handlers.ts";
import { serviceHandlers } from "../service-handlers.ts";
import { taskHandlers } from "../task-handlers.ts";

/** Watchers see a burst of changes as one. */
const coalesceMs = 50;

/** Serves the routes that read and change services. */
export function startServices(
  context: NodeContext,
  sources: Pick<
    ApplyDeps,
    "facts" | "change" | "hasQueuedChanges" | "pinImage" | "findPlatformImages"
  > &
    Pick<ReviewDeps, "checkStorageSupport" | "findFiles" | "checkSuccessor" | "assessData"> &
    Pick<Scheduling, "pending"> & { readonly keepClaims: KeepClaims },
) {
  const { state, observations, runtime, clock } = context;
  const deps = { ...context, ...sources, isPortTaken };
  context.deployGate.attach(createDeployReview(deps));
  return {
    handlers: {
      ...bindHandlers(serviceHandlers, {
        ...deps,
        isCreatedFrom: async (...args) => (await runtime.usesCurrentImage?.(...args)) ?? true,
        subscribe: (listener) =>
          coalesceChanges([state, observations, sources.pending], listener, {
            delayMs: coalesceMs,
            clock,
          }),
      }),
      ...bindHandlers(rolloutHandlers, deps),
      ...bindHandlers(releaseHandlers, deps),
      ...bindHandlers(jobHandlers, deps),
      ...bindHandlers(taskHandlers, deps),
      ...bindHandlers(namespaceHandlers, deps),
      ...bindHandlers(ownerHandlers, deps),
      ...bindHandlers(planHandlers, deps),
    },
  };
}
