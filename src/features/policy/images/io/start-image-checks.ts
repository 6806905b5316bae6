import { abortOnDispose } from "../../../../lib/index.ts";
import { lazy } from "../../../../lib/lazy.ts";
import { runWhile } from "../../../../lib/run-while.ts";
import { automationsOf } from "../../../../model/state/automation/records.ts";
import type { NodeContext } from "../../../../node/context.ts";
import type { Warnings } from "../../../../node/feature.ts";
import type { CheckImages } from "../check-images.ts";
import type { CheckSources } from "./run-check.ts";

/** Loads signature checks and scanning once a policy asks for them. */
export function startImageChecks(context: NodeContext, sources: CheckSources) {
  const { state, isLeader, resources, clock, logger } = context;
  const signal = abortOnDispose(resources);
  const load = lazy(async () =>
    (await import("./serve-checks.ts")).serveChecks(context, sources, { signal }),
  );
  let warnings: Warnings = () => [];
  resources.use(
    runWhile({
      name: "image checks",
      watch: [state],
      // The findings of a check that was turned off have yet to be cleared.
      isNeeded: () =>
        automationsOf(state.get(), "policy").some(
          ({ spec, status }) => spec.signature || spec.scanner || status?.findings.length,
        ),
      start: async () => {
        const checks = await load();
        warnings = checks.warnings;
        return runWhile({
          name: "image rescans",
          watch: [isLeader],
          isNeeded: () => isLeader.get(),
          start: async () => checks.startRescans(),
          clock,
          logger,
        });
      },
      clock,
      logger,
    }),
  );
  const checkImages: CheckImages = async (...args) => await (await load()).checkImages(...args);
  return { checkImages, warnings: () => warnings() };
}
