import { selectChanges } from "../../../lib/cell.ts";
import { type Controller, startController } from "../../../lib/index.ts";
import { Inspector } from "../support/inspector.ts";
import { createBackend } from "./create-api.ts";
import type { KubernetesDeps } from "./deps.ts";
import { createResources } from "./resources.ts";

/** Inspects every stored object once, and then each that changes. */
export function startInspector(deps: KubernetesDeps): Controller {
  const { state, clock, logger } = deps;
  const inspector = new Inspector(createBackend(deps), createResources(deps));
  return startController({
    watch: [selectChanges(state, ({ objects }) => [objects])],
    reconcile: (options) => inspector.inspectChanges(options),
    delayMs: 500,
    retryMaxMs: 10_000,
    failureMessage: "cannot record the problems of Kubernetes objects",
    clock,
    logger,
  });
}
