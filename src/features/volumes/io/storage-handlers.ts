// API handlers that list storage records, reset lost storage and adopt existing data.

import { ApiError } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import type { Handlers, RouteRequest } from "../../../api/server/handler.ts";
import { checkOwnership } from "../../../api/server/rbac/admission.ts";
import { anyRequest, unfiltered } from "../../../api/server/rbac/checks.ts";
import { filterServiceKeys } from "../../../api/server/rbac/filters.ts";
import { ForbiddenError, type TokenScope } from "../../../api/server/rbac/scope.ts";
import type { Abortable } from "../../../lib/index.ts";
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
  const isGiven = (each: StorageLocation) =>
    each.nodeId === given || locationNodeName(context.state.get(), each) === given;
  const candidates = given === undefined ? fallback : locations.filter(isGiven);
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
