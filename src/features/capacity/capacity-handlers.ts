// API handlers that configure the node hook and rebalance tasks.

import { ApiError } from "../../api/contract/problem.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers } from "../../api/server/handler.ts";
import { nodeId, taskId } from "../../lib/index.ts";
import {
  findNodeHook,
  listAddedNodes,
  type NodeHook,
  nodeHookName,
} from "../../model/state/automation/added-nodes.ts";
import type { Envelope } from "../../model/state/index.ts";
import type { HookViewDeps } from "./node-hook/hook-view.ts";
import type { RebalanceDeps } from "./rebalance/rebalance.ts";

type Deps = HookViewDeps &
  RebalanceDeps & {
    readonly automationCredentials: {
      seal(
        record: typeof nodeHookName,
        credentials: { readonly token: string | undefined },
      ): Envelope;
    };
  };

const loadRebalance = () => import("./rebalance/rebalance.ts");

export const capacityHandlers: Handlers<"capacity", Deps> = {
  getNodeHook: {
    permission: { role: "admin" },
    handle: async (request, deps) => {
      const hook = requireHook(deps);
      return await (await import("./node-hook/hook-view.ts")).describeHook(deps, hook, request);
    },
  },
  setNodeHook: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { submit, automationCredentials }) => {
      const { spec, token } = request.body;
      // Sealed even without a token: that removes an old one, and begins a new generation.
      const credentials = automationCredentials.seal(nodeHookName, { token });
      const record = { ...nodeHookName, spec, credentials };
      return { index: await commit(submit, { kind: "put_automation", record }, request) };
    },
  },
  removeNodeHook: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (caller, deps) => {
      const { state, submit } = deps;
      const { author, from, signal } = caller;
      await deps.raft.barrier(caller);
      const { request, draining, released = [] } = requireHook(deps).status ?? {};
      const origin = { author, from, signal };
      if (draining) {
        const byHook = { nowMs: deps.clock.now() };
        // Rejected only if the drain is no longer the hook's.
        await submit(
          {
            kind: "set_eligibility",
            nodeId: nodeId(draining.nodeId),
            eligibility: "active",
            byHook,
          },
          origin,
        );
      }
      const index = await commit(
        submit,
        { kind: "remove_automation", record: nodeHookName },
        caller,
      );
      // Rejected only if the token is gone already.
      if (request) await submit({ kind: "revoke_token", tokenId: request.id }, origin);
      const abandoned = released.map(({ requestId }) => requestId);
      if (request && !request.hasJoined) abandoned.push(request.id);
      return { index, nodes: listAddedNodes(state.get()).map(({ name }) => name), abandoned };
    },
  },
  planRebalance: {
    permission: { role: "admin" },
    handle: async (request, deps) => await (await loadRebalance()).previewRebalance(deps, request),
  },
  beginMove: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => await (await loadRebalance()).beginMove(deps, request),
  },
  awaitMove: {
    permission: { role: "admin" },
    handle: async (request, deps) =>
      await (await loadRebalance()).awaitMove(deps, taskId(request.params.id), request),
  },
};

function requireHook({ state }: Deps): NodeHook {
  const hook = findNodeHook(state.get());
  if (hook) return hook;
  throw new ApiError("not_found", "The cluster has no node hook. See: skein node hook set --help");
}
