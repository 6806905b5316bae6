// API handlers for sources. Only admins configure one, since the leader connects to its URL.

import { ApiError } from "../../api/contract/problem.ts";
import { auditEntry } from "../../api/server/audit.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import {
  anyRequest,
  checkQueryNamespace,
  namespaceDeployer,
  namespaceViewer,
  unfiltered,
} from "../../api/server/rbac/checks.ts";
import { filterByNamespace } from "../../api/server/rbac/filters.ts";
import { automationsOf, findAutomation } from "../../model/state/automation/records.ts";
import type { Source } from "../../model/state/automation/source-phase.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import type { CallLeader } from "./leader-calls.ts";
import { requireSource, submitLatest, updateSource } from "./update-source.ts";

type Deps = FactsSource &
  Pick<NodeContext, "state" | "submit"> & { readonly callLeader: CallLeader };

export const sourceHandlers: Handlers<"sources", Deps> = {
  listSources: {
    permission: { role: "viewer", authorize: anyRequest, filter: filterByNamespace },
    handle: (_, deps) =>
      Promise.all(automationsOf(deps.state.get(), "source").map(({ name }) => toView(deps, name))),
  },
  getSource: {
    permission: namespaceViewer,
    handle: ({ params }, deps) => toView(deps, params.namespace),
  },
  putSource: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { namespace } = request.params;
      const find = () => findAutomation(deps.state.get(), "source", namespace);
      const generation = find()?.generation;
      const checked = await deps.callLeader("checkAccess", { ...request.body, namespace }, request);
      const record = { kind: "source", name: namespace, ...checked } as const;
      // The controller may write the status meanwhile, but no other user may change the record.
      await submitLatest(deps, request, () => {
        if (find()?.generation === generation)
          return { kind: "put_automation", record, expectedVersion: find()?.version ?? 0 };
        throw new ApiError(
          "conflict",
          `Another command has changed the source of ${namespace}. Try again.`,
        );
      });
      return await toView(deps, namespace);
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
    permission: namespaceDeployer,
    audit: ({ params }) => auditEntry("sync", toAuditObject(params)),
    handle: async ({ params: { namespace }, signal }, deps) => {
      await updateSource(deps, namespace, requestSync, { signal });
      return await toView(deps, namespace);
    },
  },
  suspendSource: {
    permission: namespaceDeployer,
    audit: ({ params, body }) =>
      auditEntry(body.isSuspended ? "suspend" : "resume", toAuditObject(params)),
    handle: async ({ params: { namespace }, body: { isSuspended }, signal }, deps) => {
      // A pending request would otherwise undo, on resuming, what was done during the suspension.
      const change = ({ spec, status: { request: _request, ...status } = {} }: Source) => ({
        spec: { ...spec, isSuspended },
        ...(isSuspended && { status }),
      });
      await updateSource(deps, namespace, change, { signal });
      return await toView(deps, namespace);
    },
  },
  diffSource: {
    permission: namespaceDeployer,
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
};

function requestSync({ name, spec, status, version }: Source) {
  if (!spec.isSuspended) return { status: { ...status, request: version } };
  throw new ApiError(
    "conflict",
    `The source of ${name} is suspended. Resume it first: skein source resume ${name}`,
  );
}

async function toView({ state, facts }: Deps, namespace: string) {
  const source = requireSource(state.get(), namespace);
  const { sourceView } = await import("../../api/views/source-view.ts");
  return sourceView(facts(), source);
}

function toAuditObject({ namespace }: { readonly namespace: string }) {
  return { kind: "source", name: namespace, namespace };
}
