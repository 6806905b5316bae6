// API handlers that list, drain, label and remove nodes.

import { ApiError } from "../../api/contract/problem.ts";
import type { RouteResponse } from "../../api/contract/routes.ts";
import { commit } from "../../api/server/commit.ts";
import type { Handlers, RouteRequest } from "../../api/server/handler.ts";
import { anyRequest, unfiltered } from "../../api/server/rbac/checks.ts";
import { filterByNamespace } from "../../api/server/rbac/filters.ts";
import type { TokenScope } from "../../api/server/rbac/scope.ts";
import { copiesField } from "../../api/views/node-copies.ts";
import { type LogPosition, nodeDetail, nodeViews } from "../../api/views/node-views.ts";
import { redactMessage, redactPendingList } from "../../api/views/redact.ts";
import { type ClusterFacts, pendingFields } from "../../api/views/service-views.ts";
import type { Abortable, NodeId } from "../../lib/index.ts";
import type { Audience } from "../../model/reasons/redact.ts";
import {
  type ClusterNode,
  type Command,
  neededVolumesOn,
  storageLeftOn,
} from "../../model/state/index.ts";
import { activeGeneration, isKeyHolder } from "../../model/state/keys/keyring.ts";
import { schedulabilityCommands } from "../../model/state/scheduling/schedulability.ts";
import type { NodeContext } from "../../node/context.ts";
import type { FactsSource } from "../../node/facts.ts";
import { handOverVolumes } from "./hand-over-volumes.ts";
import { findRemovableNode } from "./removable-node.ts";

/** Resolves to undefined if the node does not respond. */
export type FetchLogPosition = (
  node: NodeId,
  options: Abortable,
) => Promise<LogPosition | undefined>;

type Deps = FactsSource &
  Pick<NodeContext, "submit" | "clock" | "observeWithLoad"> & {
    readonly fetchLogPosition: FetchLogPosition;
  };

export const nodeHandlers: Handlers<"nodes", Deps> = {
  listNodes: {
    // The handler counts by `within`.
    permission: { role: "viewer", authorize: anyRequest, filter: unfiltered },
    handle: async (request, { facts, observeWithLoad }) => {
      const observations = await observeWithLoad(request);
      return nodeViews({ ...facts(), observations }, request.within);
    },
  },
  getNode: {
    permission: { role: "viewer", authorize: anyRequest, filter: filterNode, redact: redactNode },
    handle: async (request, deps) =>
      await describeNode(deps, findNode(deps.facts(), request.params.node).id, request),
  },
  setEligibility: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { facts, submit } = deps;
      const node = findNode(facts(), request.params.node);
      const { eligibility, ignoresBudgets } = request.body;
      for (const command of schedulabilityCommands(node, eligibility, { ignoresBudgets }))
        await commit(submit, command, request);
      return await describeNode(deps, node.id, request);
    },
  },
  labelNode: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, deps) => {
      const { facts, submit } = deps;
      const node = findNode(facts(), request.params.node);
      const { labels } = request.body;
      if (Object.keys(labels).length > 0) {
        await commit(submit, { kind: "label_node", nodeId: node.id, labels }, request);
      }
      return await describeNode(deps, node.id, request);
    },
  },
  removeNode: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { facts, submit, clock }) => {
      const { params, query } = request;
      const isForced = query.force === "true";
      const check = () =>
        findRemovableNode(facts(), params.node, { isForced, mayBeSelf: query.self === "true" });
      const { id, name } = check();
      const command: Command = {
        kind: "set_eligibility",
        nodeId: id,
        eligibility: "drain",
        // The removal stops the pods anyway, so a budget must not keep their volumes from moving.
        ...(isForced && { ignoresBudgets: true }),
      };
      const drain = () => commit(submit, command, request);
      await handOverVolumes({ facts, drain, clock }, id, request);
      // Another voter may have failed meanwhile.
      check();
      const { state, observations } = facts();
      const volumes = neededVolumesOn(state, [id], observations);
      const storage = storageLeftOn(state, [id], observations);
      const index = await commit(
        submit,
        { kind: "remove_node", nodeId: id, onlyIfUnused: !isForced },
        request,
      );
      const heldKey = isKeyHolder(state, id, activeGeneration(state));
      return {
        index,
        name,
        volumes,
        storage,
        heldKey,
        ...copiesField({ state, observations }, id),
      };
    },
  },
};

function filterNode(view: RouteResponse<"getNode">, scope: TokenScope): RouteResponse<"getNode"> {
  const taskList = filterByNamespace(view.taskList, scope);
  const { pendingReasons = [], copies, ...rest } = view;
  const own = pendingReasons.filter(({ details }) => scope.hasKey(details.task ?? ""));
  return {
    ...rest,
    taskList,
    ...pendingFields(own),
    ...(scope.isWholeCluster && copies && { copies }),
  };
}

/**
 * Returns the drain and resume commands for a what-if plan.
 * @throws ApiError `not_found`
 */
export function toEligibilityCommands(
  facts: ClusterFacts,
  { drain = [], resume = [] }: Partial<Record<"drain" | "resume", readonly string[] | undefined>>,
): readonly Command[] {
  const set = (names: readonly string[], eligibility: ClusterNode["eligibility"]) =>
    names.flatMap((name) => schedulabilityCommands(findNode(facts, name), eligibility));
  return [...set(drain, "drain"), ...set(resume, "active")];
}

/**
 * Finds a node by name or full id.
 * @throws ApiError `not_found`
 */
export function findNode({ state }: ClusterFacts, text: string): ClusterNode {
  for (const node of state.nodes.values()) {
    if (node.name === text || node.id === text) return node;
  }
  const wasRemoved = [...state.removedNodes].some((id) => id === text);
  throw new ApiError(
    "not_found",
    wasRemoved
      ? `Node ${text} was removed from the cluster. See: skein node ls`
      : `Node "${text}" not found. See: skein node ls`,
  );
}

function redactNode(view: RouteResponse<"getNode">, audience: Audience): RouteResponse<"getNode"> {
  const taskList = view.taskList.map((task) => redactMessage(task, audience));
  return { ...redactPendingList(view), taskList };
}

async function describeNode(
  { facts, fetchLogPosition, observeWithLoad, clock }: Deps,
  id: NodeId,
  { signal, within }: Pick<RouteRequest<"getNode">, "signal" | "within">,
) {
  const [position, observations] = await Promise.all([
    fetchLogPosition(id, { signal }),
    observeWithLoad({ signal }),
  ]);
  // Looked up again, because the node may have been removed meanwhile.
  return nodeDetail(
    { ...facts(), observations },
    findNode(facts(), id).id,
    clock.now(),
    position,
    within,
  );
}
