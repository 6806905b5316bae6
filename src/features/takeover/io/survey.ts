// Collects a Compose project's inventory from all nodes and plans its takeover.

import { ApiError } from "../../../api/contract/index.ts";
import type { TakeoverPlan } from "../../../api/contract/storage/takeover.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import { type Abortable, messageOf } from "../../../lib/index.ts";
import {
  type ClusterNode,
  type ClusterState,
  namedStorageWithoutClaims,
  parseAuthorToken,
  serviceKeyOf,
} from "../../../model/state/index.ts";
import { pathAliases } from "../../../model/state/volumes/path-aliases.ts";
import type { NodeContext } from "../../../node/context.ts";
import { fanOut } from "../../../transport/index.ts";
import { syncedVolumeName } from "../../file-sync/io/digest.ts";
import type { InventoryQuery } from "../inventory.ts";
import { planTakeover } from "../plan.ts";
import { findStorage, type SurveyedNode } from "../project.ts";
import type { TakeoverPeers } from "../takeover-peers.ts";
import { isMountedBy } from "../with-directories.ts";

export type SurveyDeps = Pick<NodeContext, "self" | "state" | "observations" | "clock"> & {
  readonly peers: TakeoverPeers;
};

/** An update should not wait long for a node that has just failed. */
const updateTimeoutMs = 2_000;
const concurrency = 32;

/**
 * Queries the nodes for a project's containers and data, and plans its takeover. Changes nothing.
 */
export async function surveyAndPlan(
  { params: { namespace }, body, author, signal }: RouteRequest<"planTakeover">,
  deps: SurveyDeps,
): Promise<TakeoverPlan> {
  const state = deps.state.get();
  const tokenId = parseAuthorToken(author);
  const isAdmin = tokenId === undefined || state.tokens.get(tokenId)?.role === "admin";
  const directory = tokenId === undefined ? body.directory : undefined;
  const services = body.services.map((spec) => ({ ...spec, namespace }));
  const mounts = services.flatMap((spec) => namedStorageWithoutClaims(spec, spec.template, 1));
  const sources = new Set([
    ...mounts.map(({ name }) => name).filter((name) => !name.includes("{{")),
    ...pathAliases(state, namespace).map(({ source }) => source),
  ]);
  const isUpdate = services.every((spec) => state.services.has(serviceKeyOf(spec)));
  const local =
    directory && body.paths.length > 0
      ? [directory.path, ...body.paths.map(({ source }) => source)]
      : [];
  const { hosts, unreachable } = await collectInventories(
    deps,
    ({ id }) => ({
      project: namespace,
      ...(directory && { directory: directory.path }),
      // Other tokens must not learn what the nodes have outside the namespace.
      sources: isAdmin ? [...sources, ...(id === deps.self ? local : [])] : [],
    }),
    { signal, isUpdate },
  );
  const self = hosts.find(({ node }) => node.id === deps.self);
  const seen = directory && findStorage(self, directory.path);
  // A forwarded socket is local too. A daemon in a container only knows that the directory exists.
  const isSameDirectory =
    seen !== undefined && (seen.shareId ?? directory?.shareId) === directory?.shareId;
  const plan = planTakeover({
    ...body,
    services,
    directory,
    namespace,
    state: isAdmin ? state : withOwnStorage(namespace, state),
    hosts: isAdmin ? hosts : hosts.map((host) => restrictTo(namespace, host)),
    clientHost: directory && (local.length === 0 || isSameDirectory) ? self : undefined,
    syncedVolumeOf: (path) => syncedVolumeName(namespace, path),
  });
  const { adoptions, aliases, containers } = plan.steps;
  const chosen = services.filter(({ name }) => body.only?.includes(name) ?? true);
  const first = plan.directories.find(({ path }) => isMountedBy(chosen, path));
  if (!isAdmin && (first || [adoptions, aliases, containers].some(({ length }) => length > 0))) {
    const cause = first
      ? `${first.path} is a directory of a node`
      : "it has to be taken over from Compose";
    throw new ApiError(
      "forbidden",
      `Only an admin may deploy ${namespace}: ${cause}. Use a token with the admin role.`,
    );
  }
  if (isUpdate || unreachable.length === 0 || mounts.length + body.paths.length === 0) return plan;
  const warning = `${unreachable.join(", ")} could not be searched for existing data of this project. If Compose ran it there, bring the node back and check which data the services use`;
  return { ...plan, warnings: [...plan.warnings, warning] };
}

/** Asks the nodes which of these volumes and host paths have files. */
export async function findFiles(deps: SurveyDeps, sources: readonly string[], options: Abortable) {
  const query = { project: "", sources: [...new Set(sources)] };
  const { hosts } = await collectInventories(deps, () => query, { ...options, isUpdate: false });
  return new Map(
    hosts.map(({ node, storage }) => [
      node.id,
      storage.filter(({ isEmpty }) => !isEmpty).map(({ name }) => name),
    ]),
  );
}

async function collectInventories(
  { self, state, observations, peers, clock }: SurveyDeps,
  queryFor: (node: ClusterNode) => InventoryQuery,
  { signal, isUpdate }: Abortable & { readonly isUpdate: boolean },
) {
  const { members, reports } = observations.get();
  const nodes = [...state.get().nodes.values()];
  const { results, failures } = await fanOut(
    nodes.filter(
      ({ id }) =>
        (id === self || members.get(id)?.status === "alive") && !reports.get(id)?.isEngineSilent,
    ),
    (node, options) =>
      peers.inventory(node.id, queryFor(node), {
        ...options,
        timeoutMs: isUpdate && node.id !== self ? updateTimeoutMs : undefined,
      }),
    { clock, signal, concurrency },
  );
  signal.throwIfAborted();
  for (const [node, error] of failures) {
    // Continuing would sync a directory that Compose may be writing to.
    if (node.id === self && !isUpdate && queryFor(node).sources.length > 0)
      throw new ApiError(
        "conflict",
        `Cannot search ${node.name} for existing data of this project: ${messageOf(error)}\nCheck its container engine, then deploy again.`,
      );
  }
  return {
    hosts: [...results].flatMap(([node, found]): SurveyedNode[] =>
      found ? [{ ...found, node, report: reports.get(node.id) }] : [],
    ),
    unreachable: nodes.filter((node) => !results.has(node)).map(({ name }) => name),
  };
}

function restrictTo(namespace: string, host: SurveyedNode): SurveyedNode {
  const containers = host.containers.filter(({ compose }) => compose?.project === namespace);
  return { ...host, containers, unattached: [] };
}

function withOwnStorage(namespace: string, state: ClusterState): ClusterState {
  const own = state.storage
    ?.entries()
    .filter(([, record]) =>
      [record, ...(record.aliases ?? [])].some((each) => each.namespace === namespace),
    );
  return { ...state, ...(own && { storage: new Map(own) }) };
}
