// API handlers that list the releases of a project, roll it back and promote it.

import type { Change } from "../../api/contract/common/changes.ts";
import { ApiError } from "../../api/contract/problem.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { checkProjectRollback, checkPromotion } from "../../api/server/rbac/admission.ts";
import { namespaceViewer, unfiltered } from "../../api/server/rbac/checks.ts";
import { diffService } from "../../api/views/changes.ts";
import { checkPromotable } from "../../api/views/promotion-plan.ts";
import { releaseViews } from "../../api/views/release-view.ts";
import type { CommandOf } from "../../model/state/apply-result.ts";
import { type ClusterState, sameValue, serviceKeyOf } from "../../model/state/index.ts";
import { planRollback } from "../../model/state/releases/plan-rollback.ts";
import { releasesOf } from "../../model/state/releases/release.ts";
import {
  findDataSources,
  findDefaultTarget,
} from "../../model/state/restore-points/find-sources.ts";
import { promote } from "./promote.ts";
import { type ReleaseDeps, submitRelease } from "./submit-release.ts";

export const releaseHandlers: Handlers<"releases", ReleaseDeps> = {
  listReleases: {
    permission: namespaceViewer,
    handle: async ({ params: { namespace } }, { facts }) => {
      const { describeAccessAfterFailure } = await import("./regained-access.ts");
      const { state } = facts();
      const newest = releasesOf(state, namespace).at(-1);
      return releaseViews(state, namespace).map((view) =>
        view.number === newest?.number && newest.outcome === "rolled_back"
          ? { ...view, regainedAccess: describeAccessAfterFailure(state, namespace, newest) }
          : view,
      );
    },
  },
  rollBackProject: {
    permission: {
      role: "deploy",
      authorize: (request, scope) => checkProjectRollback(scope, request),
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { params, body, signal } = request;
      const { namespace } = params;
      const { listCautions, requireConfirmation } = await import("./rollback-cautions.ts");
      // A node that lags behind would take an older release for the newest.
      if (!body.dryRun) await deps.raft.barrier({ signal });
      const { state } = deps.facts();
      const restored = body.withData && findDataToReturn(state, namespace, body.to);
      const { to = body.to, withData } = restored || {};
      const plan = planRollback(state, { namespace, to, withData, nowMs: deps.clock.now() });
      if (plan.kind === "refused") throw new ApiError(plan.code, plan.message);
      const unchanged = { index: state.index, changes: [], databases: [], removed: [] };
      if (plan.kind === "undone") return { ...unchanged, undone: plan.release.number };
      const { command, target } = plan;
      const result = {
        target,
        databases: [...plan.databases],
        removed: [...plan.removed],
        ...(restored && { needsRestore: true as const }),
      };
      if (command === undefined) return { ...unchanged, ...result };
      const changes = describeRollback(state, command);
      const cautions = listCautions(state, command.specs);
      if (restored) return { ...unchanged, ...result, changes, cautions, notices: cautions };
      const { dryRun } = body;
      if (!dryRun) requireConfirmation(cautions, body);
      const applied = await submitRelease(deps, { namespace, command, changes, dryRun }, request);
      return { ...applied, ...result, cautions };
    },
  },
  promoteProject: {
    permission: {
      role: "deploy",
      authorize: ({ params, body }, scope) =>
        checkPromotion(scope, { ...body, from: params.namespace }),
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { params, body, signal } = request;
      if (!body.dryRun) await deps.raft.barrier({ signal });
      const { state } = deps.facts();
      if (!body.isCopy) checkPromotable(state, params.namespace);
      return await promote(deps, { ...body, from: params.namespace }, request);
    },
  },
};

/** Undefined if no version after the target has run on the data, which leaves a plain rollback. */
function findDataToReturn(state: ClusterState, namespace: string, named: number | undefined) {
  const to = named ?? findDefaultTarget(state, namespace);
  if (to === undefined) return undefined;
  const { releases, points, replaced } = findDataSources(state, namespace, to);
  const saved = [...points.flatMap(({ data }) => data), ...replaced];
  const withData = new Set(saved.flatMap(({ service }) => service ?? []));
  return releases.length === 0 ? undefined : { to, withData };
}

function describeRollback(
  { services }: ClusterState,
  { specs, release }: CommandOf<"put_services">,
): Change[] {
  return specs.map((spec): Change => {
    const before = services.get(serviceKeyOf(spec));
    const change = diffService(before, spec);
    if (change.action === "none")
      return { ...change, action: "update", details: ["does not run again"] };
    const isRestored = !sameValue(before?.spec.template, spec.template);
    return { ...change, source: isRestored ? release?.revisions?.[spec.name] : undefined };
  });
}
