// API handlers for sources. Only admins configure one, since the leader connects to its URL.

import { ApiError } from "../../api/contract/problem.ts";
import { auditEntry } from "../../api/server/audit.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { anyRequest, checkQueryNamespace, unfiltered } from "../../api/server/rbac/checks.ts";
import { ForbiddenError, type TokenScope } from "../../api/server/rbac/scope.ts";
import { automationsOf, findAutomation } from "../../model/state/automation/records.ts";
import { findSourceGrant, toSourceReference } from "../../model/state/automation/source-grant.ts";
import type { Source } from "../../model/state/automation/source-phase.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import type { CallLeader } from "./leader-calls.ts";
import { requireSource, submitLatest, updateSource } from "./update-source.ts";

type Deps = FactsSource &
  Pick<NodeContext, "state" | "submit"> & { readonly callLeader: CallLeader };

type BySource = { readonly params: { readonly namespace: string } };

const sourceOperator = { role: "deploy", authorize: checkOperable, filter: unfiltered } as const;

export const sourceHandlers: Handlers<"sources", Deps> = {
  listSources: {
    permission: {
      role: "viewer",
      authorize: anyRequest,
      filter: (views, scope) => views.filter(({ name = "" }) => coversSource(scope, name)),
    },
    handle: (_, deps) =>
      Promise.all(automationsOf(deps.state.get(), "source").map(({ name }) => toView(deps, name))),
  },
  getSource: {
    permission: { role: "viewer", authorize: checkVisible, filter: unfiltered },
    handle: ({ params }, deps) => toView(deps, params.namespace),
  },
  putSource: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { namespace: name } = request.params;
      const find = () => findAutomation(deps.state.get(), "source", name);
      const generation = find()?.generation;
      const checked = await deps.callLeader(
        "checkAccess",
        { ...request.body, namespace: name },
        request,
      );
      const record = { kind: "source", name, ...checked } as const;
      // The controller may write the status meanwhile, but no other user may change the record.
      await submitLatest(deps, request, () => {
        if (find()?.generation === generation)
          return { kind: "put_automation", record, expectedVersion: find()?.version ?? 0 };
        throw new ApiError(
          "conflict",
          `Another command has changed the source ${name}. Try again.`,
        );
      });
      return await toView(deps, name);
    },
  },
  removeSource: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { submit }) => {
      const record = { kind: "source", name: request.params.namespace } as const;
      return { index: await commit(submit, { kind: "remove_automation", record }, request) };
    },
  },
  syncSource: {
    permission: sourceOperator,
    audit: ({ params }, view) =>
      auditEntry("sync", toSourceReference({ name: params.namespace, spec: view })),
    handle: async ({ params: { namespace: name }, signal }, deps) => {
      await updateSource(deps, name, requestSync, { signal });
      return await toView(deps, name);
    },
  },
  suspendSource: {
    permission: sourceOperator,
    audit: ({ params, body }, view) =>
      auditEntry(
        body.isSuspended ? "suspend" : "resume",
        toSourceReference({ name: params.namespace, spec: view }),
      ),
    handle: async ({ params: { namespace: name }, body: { isSuspended }, signal }, deps) => {
      // A pending request would otherwise undo, on resuming, what was done during the suspension.
      const change = ({ spec, status: { request: _request, ...status } = {} }: Source) => ({
        spec: { ...spec, isSuspended },
        ...(isSuspended && { status }),
      });
      await updateSource(deps, name, change, { signal });
      return await toView(deps, name);
    },
  },
  diffSource: {
    permission: sourceOperator,
    audit: "none",
    handle: (request, { callLeader }) => callLeader("diff", request.params, request),
  },
  getAgeRecipient: {
    permission: { role: "deploy", authorize: checkQueryNamespace, filter: unfiltered },
    audit: "none",
    handle: async (request, { callLeader }) => ({
      recipient: await callLeader("readAgeRecipient", request.query, request),
    }),
  },
  rotateAgeKey: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) =>
      (await import("./replace-age-key.ts")).rotateAgeKey(deps, request),
  },
  retireAgeKeys: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) =>
      (await import("./replace-age-key.ts")).retireAgeKeys(deps, request, request.body),
  },
};

/** Its status and errors tell of every namespace in its grant. */
function coversSource(scope: TokenScope, name: string): boolean {
  const { namespaces } = findSourceGrant(scope.state, name);
  return namespaces?.every((namespace) => scope.has(namespace)) ?? scope.isWholeCluster;
}

function checkVisible({ params: { namespace: name } }: BySource, scope: TokenScope): void {
  if (!coversSource(scope, name)) throw scope.forbidden(`not for the source "${name}"`);
}

/** A token must have all rights of the source that it syncs, suspends or diffs. */
function checkOperable(request: BySource, scope: TokenScope): void {
  checkVisible(request, scope);
  const { namespace: name } = request.params;
  if (findSourceGrant(scope.state, name).role === "admin")
    throw new ForbiddenError(`The source ${name} has the rights of an admin. Use an admin token.`);
}

function requestSync({ name, spec, status, version }: Source) {
  if (!spec.isSuspended) return { status: { ...status, request: version } };
  throw new ApiError(
    "conflict",
    `The source ${name} is suspended. Resume it first: skein source resume ${name}`,
  );
}

async function toView({ state, facts }: Deps, name: string) {
  const source = requireSource(state.get(), name);
  const { sourceView } = await import("../../api/views/source-view.ts");
  return sourceView(facts(), source);
}
