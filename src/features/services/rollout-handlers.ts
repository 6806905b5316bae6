// API handlers that scale, start, stop, roll back and promote services, and control their rollouts.

import { versionPrecondition } from "../../api/contract/common/expected-versions.ts";
import { ApiError } from "../../api/contract/problem.ts";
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
import { buildPromotedHooks, buildPromotedSpec } from "../../api/views/promotion.ts";
import { serviceKey } from "../../lib/index.ts";
import { isPinned } from "../../model/spec/index.ts";
import { type Command, pinValueVersions, serviceKeyOf } from "../../model/state/index.ts";
import { withUndeclaredProtection } from "../../model/state/volumes/recorded-settings.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import { refuseSharedDirectory } from "../takeover/check-promotion.ts";
import {
  collectVerdicts,
  type PreviewDeps,
  previewVerdicts,
  type Verdicts,
} from "./review/verdicts.ts";
import { checkCommand, requireService, withRevisions } from "./service-state.ts";

type Deps = FactsSource &
  PreviewDeps &
  Pick<NodeContext, "submit" | "clock"> & { readonly change: SubmitOrQueue };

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
        checkValueAccess(scope, request.query.values === "true");
      },
      filter: unfiltered,
    },
    handle: async ({ params, query }, { facts }) =>
      historyView(requireService(facts(), serviceKey(params.namespace, params.name)), {
        hasValues: query.values === "true",
      }),
  },
  rollBackService: {
    permission: {
      role: "deploy",
      authorize: (request, scope) => checkRollback(scope, request),
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, { facts, clock, change }) => {
      const { params, body } = request;
      const service = serviceKey(params.namespace, params.name);
      const before = requireService(facts(), service);
      const { revision } = body;
      const chosen = revision === undefined ? {} : { revision };
      const common = {
        service,
        nowMs: clock.now(),
        ...versionPrecondition({ [service]: body.version }),
      };
      const verdicts: Verdicts = {};
      const index = await commitOrQueue(
        collectVerdicts(change, verdicts),
        { kind: "roll_back_service", ...common, ...chosen },
        request,
      );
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
      authorize: (request, scope) => checkPromotion(scope, request),
      filter: unfiltered,
    },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { facts, clock, submit } = deps;
      const { params, body } = request;
      const source = requireService(facts(), serviceKey(params.namespace, params.name));
      const { to, isWhole, dryRun, version } = body;
      if (version !== undefined && version !== source.version) {
        const summary = `${params.namespace}/${params.name} has changed since the plan was shown.`;
        throw new ApiError("conflict", `${summary} Run the command again.`);
      }
      const target = facts().state.services.get(serviceKey(to, params.name));
      const { state } = facts();
      const options = { namespace: to, isWhole };
      const promoted = buildPromotedSpec(source, target, options);
      refuseSharedDirectory(state, params.namespace, promoted);
      const hooks = buildPromotedHooks(state.services, { source, promoted }, options);
      const specs = [withUndeclaredProtection(state, promoted), ...hooks].map((spec) =>
        pinValueVersions(state, spec),
      );
      const changes = specs.map((spec) =>
        diffService(state.services.get(serviceKeyOf(spec)), spec),
      );
      const { image } = promoted.template;
      const shown = { changes, version: source.version, image, isPinned: isPinned(image) };
      const command: Command = { kind: "put_services", specs, nowMs: clock.now() };
      const verdicts = dryRun ? await previewVerdicts(deps, [command], request) : {};
      if (dryRun) checkCommand(facts().state, command);
      if (dryRun || changes.every(({ action }) => action === "none")) {
        return { index: facts().state.index, ...shown, ...pickNotices(verdicts) };
      }
      const index = await commit(collectVerdicts(submit, verdicts), command, request);
      return {
        ...shown,
        index,
        changes: withRevisions(facts(), index, ...changes),
        ...pickNotices(verdicts),
      };
    },
  },
};

function pickNotices({ notices }: Verdicts) {
  return notices && { notices };
}
