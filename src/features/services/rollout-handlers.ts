// API handlers that scale, start, stop, roll back and promote services, and control their rollouts.

import { versionPrecondition } from "../../api/contract/common/expected-versions.ts";
import { commit, commitOrQueue, type SubmitOrQueue } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { checkPromotion, checkRollback } from "../../api/server/rbac/admission.ts";
import {
  checkPathNamespace,
  checkValueAccess,
  namespaceDeployer,
  unfiltered,
} from "../../api/server/rbac/checks.ts";
import { diffReplicas, diffRollback, diffService } from "../../api/views/changes.ts";
import { historyView } from "../../api/views/history-view.ts";
import { serviceKey } from "../../lib/index.ts";
import { isPinned } from "../../model/spec/index.ts";
import { findRevisionSpec } from "../../model/state/fsm/apply-rollback.ts";
import { type Command, preview } from "../../model/state/index.ts";
import { promote } from "./promote.ts";
import { collectVerdicts, type Verdicts } from "./review/verdicts.ts";
import { requireService, withRevisions } from "./service-state.ts";
import type { ReleaseDeps } from "./submit-release.ts";

type Deps = ReleaseDeps & { readonly change: SubmitOrQueue };

export const rolloutHandlers: Handlers<"rollouts", Deps> = {
  scaleService: {
    permission: namespaceDeployer,
    audit: "raft-log",
    handle: async (request, { facts, change, clock }) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const before = requireService(facts(), service);
      const { replicas } = body;
      const preconditions = versionPrecondition({ [service]: body.version });
      const command: Command = {
        kind: "scale_service",
        service,
        replicas,
        ...preconditions,
        nowMs: clock.now(),
      };
      const verdicts: Verdicts = {};
      const index = await commitOrQueue(collectVerdicts(change, verdicts), command, request);
      return { index, changes: [diffReplicas(before, replicas)], ...pickNotices(verdicts) };
    },
  },
  steerService: {
    permission: namespaceDeployer,
    audit: "raft-log",
    handle: async (request, { facts, clock, change }) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const before = requireService(facts(), service);
      const { action } = body;
      const common = {
        service,
        nowMs: clock.now(),
        ...versionPrecondition({ [service]: body.version }),
      };
      const index = await commitOrQueue(
        change,
        { kind: "steer_service", ...common, action },
        request,
      );
      return {
        index,
        changes: withRevisions(
          facts(),
          index,
          diffService(before, requireService(facts(), service).spec),
        ),
      };
    },
  },
  steerRollout: {
    permission: namespaceDeployer,
    audit: "raft-log",
    handle: async (request, { facts, clock, submit }) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      requireService(facts(), service);
      const { action } = body;
      const common = {
        service,
        nowMs: clock.now(),
        ...versionPrecondition({ [service]: body.version }),
      };
      return { index: await commit(submit, { kind: "steer_rollout", ...common, action }, request) };
    },
  },
  serviceHistory: {
    permission: {
      role: "viewer",
      authorize: (request, scope) => {
        checkPathNamespace(request, scope);
        checkValueAccess(scope, request.query.values !== "false");
      },
      filter: unfiltered,
    },
    handle: async ({ params, query }, { facts }) => {
      const { listCautions } = await import("./rollback-cautions.ts");
      const { state } = facts();
      const service = requireService(facts(), serviceKey(params.namespace, params.name));
      const views = historyView(state, service, {
        hasValues: query.values !== "false",
        hidesSecrets: query.values === "masked",
      });
      return views.map((view) => {
        const spec = view.changesBack && findRevisionSpec(state, service, view.revision);
        return spec ? { ...view, cautions: listCautions(state, [spec]) } : view;
      });
    },
  },
  rollBackService: {
    permission: {
      role: "deploy",
      authorize: (request, scope) => checkRollback(scope, request),
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, { facts, clock, change }) => {
      const { listCautions, requireConfirmation } = await import("./rollback-cautions.ts");
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const before = requireService(facts(), service);
      const { revision, force } = body;
      const chosen = { ...(revision !== undefined && { revision }), ...(force && { force }) };
      const common = {
        service,
        nowMs: clock.now(),
        ...versionPrecondition({ [service]: body.version }),
      };
      const command: Command = { kind: "roll_back_service", ...common, ...chosen };
      const { state } = facts();
      const { spec } = preview(state, command).state.services.get(service) ?? before;
      requireConfirmation(listCautions(state, [spec]), body);
      const verdicts: Verdicts = {};
      const index = await commitOrQueue(collectVerdicts(change, verdicts), command, request);
      return {
        index,
        changes: withRevisions(
          facts(),
          index,
          diffRollback(before, requireService(facts(), service), index),
        ),
        ...pickNotices(verdicts),
      };
    },
  },
  promoteService: {
    permission: {
      role: "deploy",
      authorize: ({ params, body }, scope) =>
        checkPromotion(scope, { ...body, from: params.namespace, name: params.name }),
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { params, body, signal } = request;
      const { namespace: from, name } = params;
      if (!body.dryRun) await deps.raft.barrier({ signal });
      const { image } = requireService(deps.facts(), serviceKey(from, name)).spec.template;
      const promoted = await promote(deps, { ...body, from, name }, request);
      return { ...promoted, image, isPinned: isPinned(image) };
    },
  },
};

function pickNotices({ notices }: Verdicts) {
  return notices && { notices };
}
