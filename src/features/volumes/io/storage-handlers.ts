// API handlers that list storage records, reset lost storage and adopt existing data.

import { ApiError } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import { commit } from "../../../api/server/commit.ts";
import type { Handlers, RouteRequest } from "../../../api/server/handler.ts";
import { checkOwnership } from "../../../api/server/rbac/admission.ts";
import { anyRequest, unfiltered } from "../../../api/server/rbac/checks.ts";
import { filterServiceKeys } from "../../../api/server/rbac/filters.ts";
import { ForbiddenError, type TokenScope } from "../../../api/server/rbac/scope.ts";
import type { Abortable, NodeId } from "../../../lib/index.ts";
import {
  allStorageMounts,
  type ClusterNode,
  type ClusterState,
  describeData,
  findLocation,
  locationNodeName,
  type StorageLocation,
  sourcesOf,
  storageOf,
} from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { listReadCopies } from "../../../model/state/volumes/read-paths.ts";
import type { ReadCopy } from "../../../model/state/volumes/storage-record.ts";
import { findNode, listNodeVolumes, type VolumeContext } from "./find-volumes.ts";
import { listRecords } from "./list-records.ts";
import { isNodeDown } from "./volume-rpc.ts";

export const storageHandlers: Handlers<"storage", VolumeContext> = {
  listStorage: {
    permission: {
      role: "viewer",
      authorize: anyRequest,
      filter: (records, scope) =>
        records
          .filter(
            ({ namespace }) => scope.isWholeCluster || (namespace !== null && scope.has(namespace)),
          )
          .map((record) => ({
            ...record,
            ...(record.aliases && {
              aliases: record.aliases.filter(({ namespace }) => scope.has(namespace)),
            }),
            locations: record.locations.map((each) => ({
              ...each,
              services: filterServiceKeys(each.services, scope),
              storePeers: each.storePeers && filterServiceKeys(each.storePeers, scope),
            })),
          })),
    },
    handle: async (_, context) => listRecords(context),
  },
  resetStorage: {
    permission: { role: "deploy", authorize: checkOwnStorage, filter: unfiltered },
    audit: ({ body }, { node }) =>
      auditEntry("reset", { kind: "volume", name: body.name }, node !== null && `on ${node}`),
    handle: reset,
  },
  unprotectStorage: {
    permission: { role: "deploy", authorize: checkOwnStorage, filter: unfiltered },
    audit: ({ body }) => auditEntry("unprotect", { kind: "volume", name: body.name }),
    handle: async (request, { submit }) => {
      const { name } = request.body;
      const outcome = await submit({ kind: "unprotect_storage", name }, request);
      if (outcome.kind === "rejected") throw rejectionError(outcome);
      return { name };
    },
  },
  adoptStorage: {
    permission: { role: "deploy", authorize: checkOwnStorage, filter: unfiltered },
    audit: ({ body }, { node }) =>
      auditEntry("adopt", { kind: "volume", name: body.name }, `on ${node}`),
    handle: adopt,
  },
};

export function checkOwnStorage(
  { body: { name } }: { readonly body: { readonly name: string } },
  scope: TokenScope,
) {
  if (name.startsWith("/"))
    throw new ForbiddenError(
      `${name} is a host path, which requires a token with the admin role. Use one, or ask an admin.`,
    );
  if (name.includes("/")) scope.requireNamespace(name.slice(0, name.indexOf("/")));
  else checkOwnership(scope, { kind: "volume", name });
}

async function reset(request: RouteRequest<"resetStorage">, context: VolumeContext) {
  const { name, node } = request.body;
  const locations = await readLocations(context, name, request);
  const lost = locations.filter((each) => each.lost !== undefined);
  const unusable =
    lost.length > 0 ? lost : locations.filter(({ nodeId }) => isNodeDown(context, nodeId));
  const abandoned = await abandonReadCopies(request, context);
  // What only readers have lost is no reason to give up the data of a writer.
  const isWriterAffected = unusable.some((each) => node === undefined || isOn(context, each, node));
  if (abandoned.length > 0 && !isWriterAffected) {
    const isDown = (id: NodeId) => context.state.get().nodes.has(id) && isNodeDown(context, id);
    // The last report of a node that is down still lists the files, and would keep readers there.
    if (locations.length === 0 && abandoned.some(({ nodeId }) => isDown(nodeId)))
      await commit(context.submit, { kind: "reset_storage", name, nodes: [] }, request);
    const names = abandoned.map((each) => locationNodeName(context.state.get(), each));
    return { name, node: names.join(", ") };
  }
  const chosen = selectLocation(context, {
    name,
    locations,
    given: node,
    fallback: unusable,
    flag: "--node",
  });
  if (chosen === undefined && locations.length > 0)
    throw dataIntactError(context, name, locations, "--node");
  if (chosen) checkPooledReset(context.state.get(), name, chosen, node !== undefined);
  const nodes = chosen === undefined ? [] : [chosen.nodeId];
  const outcome = await context.submit({ kind: "reset_storage", name, nodes }, request);
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  return {
    name,
    node: chosen === undefined ? null : locationNodeName(context.state.get(), chosen),
  };
}

/** Ends the readers' wait for the files that are lost or unreachable, and returns those. */
async function abandonReadCopies(request: RouteRequest<"resetStorage">, context: VolumeContext) {
  const { name, node } = request.body;
  const state = context.state.get();
  const copies = listReadCopies(state, name).filter(
    (each) => node === undefined || isOn(context, each, node),
  );
  const lost = copies.filter(({ isMissing, nodeId }) => isMissing || !state.nodes.has(nodeId));
  const unusable =
    lost.length > 0 ? lost : copies.filter(({ nodeId }) => isNodeDown(context, nodeId));
  for (const { nodeId } of unusable) {
    const command = { kind: "mark_read_path", name, nodeId, status: "abandoned" } as const;
    await commit(context.submit, command, request);
  }
  return unusable;
}

/** `node` is an id or a name, and may no longer be a member. */
function isOn({ state }: VolumeContext, place: ReadCopy | StorageLocation, node: string): boolean {
  return place.nodeId === node || locationNodeName(state.get(), place) === node;
}

function checkPooledReset(
  state: ClusterState,
  name: string,
  location: StorageLocation,
  hasNode: boolean,
): void {
  const { standbys = [], volumes = [] } = groupOfVolume(state, name) ?? {};
  if (standbys.length > 0 && !hasNode) {
    throw new ApiError(
      "conflict",
      `The volume ${name} has a standby. To start empty anyway, add --node ${locationNodeName(state, location)}. To use the standby: skein volume failover ${name}`,
    );
  }
  const others = volumes.filter((each) => each !== name);
  if (others.length === 0 || location.lost) return;
  // A reset promises to delete no files.
  throw new ApiError(
    "conflict",
    `The volume ${name} shares its pool with ${others.join(", ")}, so a reset would delete its files. Remove the volume instead, or replace its files by an import.`,
  );
}

async function adopt(request: RouteRequest<"adoptStorage">, context: VolumeContext) {
  const { name, from } = request.body;
  const locations = await readLocations(context, name, request);
  const state = context.state.get();
  const node = findNode(context, request.body.node);
  if (groupOfVolume(state, name)) {
    throw new ApiError(
      "conflict",
      `The volume ${name} is in a pool, so no other files can be adopted as its data. Move it, import an archive, or use a standby: skein volume failover ${name}`,
    );
  }
  const here = locations.filter((each) => locationNodeName(state, each) === node.name);
  const fallback = here.length > 0 ? here : locations.filter(({ lost }) => lost !== undefined);
  const replaced = selectLocation(context, {
    name,
    locations,
    given: from,
    fallback,
    flag: "--from",
  });
  const hasFreeSlot = allStorageMounts(state).some(
    (mount) => mount.name === name && !findLocation(state, mount),
  );
  if (replaced === undefined && locations.length > 0 && !hasFreeSlot)
    throw dataIntactError(context, name, locations, "--from");
  for (const source of replaced === undefined ? [name] : sourcesOf(name, replaced)) {
    await requireOn(context, node, source, request);
  }
  const command = { kind: "adopt_storage", name, nodeId: node.id } as const;
  const outcome = await context.submit(
    { ...command, ...(replaced && { from: replaced.nodeId }) },
    request,
  );
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  return { name, node: node.name };
}

async function readLocations(context: VolumeContext, name: string, options: Abortable) {
  await context.catchUp(options);
  const state = context.state.get();
  const record = storageOf(state).get(name);
  if (record !== undefined) return record.locations;
  if (listReadCopies(state, name).length > 0) return [];
  if (allStorageMounts(state).some((mount) => mount.name === name && mount.kind !== "image"))
    return [];
  throw new ApiError(
    "not_found",
    `The cluster has no record of "${name}". See: skein volume locations`,
  );
}

type Choice = {
  readonly name: string;
  readonly locations: readonly StorageLocation[];
  /** A node that the user has named. It may no longer be a member. */
  readonly given: string | undefined;
  readonly fallback: readonly StorageLocation[];
  readonly flag: string;
};

/** Selects a location on the intended node, preferring a lost one. */
function selectLocation(
  context: VolumeContext,
  { name, locations, given, fallback, flag }: Choice,
) {
  const candidates =
    given === undefined ? fallback : locations.filter((each) => isOn(context, each, given));
  if (given !== undefined && candidates.length === 0) {
    const known = nodeNames(context, locations).join(", ") || "no node";
    throw new ApiError(
      "not_found",
      `The cluster has ${describeData(name)} on ${known}, not on ${given}. See: skein volume locations`,
    );
  }
  const names = nodeNames(context, candidates);
  if (names.length <= 1) return candidates.find(({ lost }) => lost) ?? candidates[0];
  throw new ApiError(
    "invalid",
    `Replicas had ${describeData(name)} on each of ${names.join(", ")}. Select a node with ${flag}.`,
  );
}

function dataIntactError(
  context: VolumeContext,
  name: string,
  locations: readonly StorageLocation[],
  flag: string,
) {
  const names = nodeNames(context, locations);
  return new ApiError(
    "conflict",
    `The cluster still has ${describeData(name)} on ${names.join(", ")}. To stop using that data, add ${flag} ${names[0]}`,
  );
}

function nodeNames({ state }: VolumeContext, locations: readonly StorageLocation[]): string[] {
  return [...new Set(locations.map((each) => locationNodeName(state.get(), each)))].sort();
}

async function requireOn(
  context: VolumeContext,
  node: ClusterNode,
  name: string,
  options: Abortable,
) {
  const [exists] = name.startsWith("/")
    ? await Array.fromAsync(context.peers.hasPath(node.id, { name }, options))
    : (await listNodeVolumes(context, node, { name }, options)).map(
        ({ status }) => status !== "incomplete",
      );
  if (!exists)
    throw new ApiError(
      "not_found",
      `${node.name} does not have ${name}. Put the data there first.`,
    );
}
