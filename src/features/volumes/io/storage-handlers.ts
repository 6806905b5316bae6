// API handlers that list storage records, reset lost storage and adopt existing data.

import { ApiError } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import type { Handlers, RouteRequest } from "../../../api/server/handler.ts";
import { anyRequest, unfiltered } from "../../../api/server/rbac/checks.ts";
import { checkOwnership } from "../../../api/server/rbac/deployable.ts";
import { filterServiceKeys } from "../../../api/server/rbac/filters.ts";
import { ForbiddenError, type Scope } from "../../../api/server/rbac/scope.ts";
import type { Abortable } from "../../../lib/index.ts";
import {
  allStorageMounts,
  type ClusterNode,
  compareText,
  describeData,
  findLocation,
  locationNodeName,
  perNodeSlot,
  type StorageLocation,
  sourcesOf,
  storageOf,
} from "../../../model/state/index.ts";
import { findNode, type VolumeDesk, volumesOn } from "./find-volumes.ts";
import { isAway } from "./volume-rpc.ts";

export const storageHandlers: Handlers<"storage", VolumeDesk> = {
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
            locations: record.locations.map((each) => ({
              ...each,
              services: filterServiceKeys(each.services, scope),
            })),
          })),
    },
    handle: async (_, desk) => listRecords(desk),
  },
  resetStorage: {
    permission: { role: "deploy", authorize: checkOwnStorage, filter: unfiltered },
    audit: ({ body }, { node }) =>
      auditEntry("reset", { kind: "volume", name: body.name }, node !== null && `on ${node}`),
    handle: reset,
  },
  adoptStorage: {
    permission: { role: "deploy", authorize: checkOwnStorage, filter: unfiltered },
    audit: ({ body }, { node }) =>
      auditEntry("adopt", { kind: "volume", name: body.name }, `on ${node}`),
    handle: adopt,
  },
};

function checkOwnStorage(
  { body: { name } }: { readonly body: { readonly name: string } },
  scope: Scope,
) {
  if (name.startsWith("/"))
    throw new ForbiddenError(`${name} is a host path, which requires a token with the admin role.`);
  if (name.includes("/")) scope.requireNamespace(name.slice(0, name.indexOf("/")));
  else checkOwnership(scope, { kind: "volume", name });
}

function listRecords(desk: VolumeDesk) {
  const state = desk.state.get();
  return [...storageOf(state)]
    .sort(([a], [b]) => compareText(a, b))
    .map(([name, { kind, namespace = null, isSingle, locations }]) => ({
      name,
      kind,
      namespace,
      locations: locations.map((location) => ({
        node: locationNodeName(state, location),
        slot: isSingle || location.slot === perNodeSlot ? null : location.slot,
        status: location.lost ?? (isAway(desk, location.nodeId) ? "unreachable" : "ok"),
        hasData: location.hasData,
        services: location.users.filter((key) => state.services.has(key)),
      })),
    }));
}

async function reset(request: RouteRequest<"resetStorage">, desk: VolumeDesk) {
  const { name, node } = request.body;
  const locations = await locationsOf(desk, name, request);
  const lost = locations.filter((each) => each.lost !== undefined);
  const unusable = lost.length > 0 ? lost : locations.filter(({ nodeId }) => isAway(desk, nodeId));
  const chosen = choose(desk, {
    name,
    locations,
    given: node,
    otherwise: unusable,
    flag: "--node",
  });
  if (chosen === undefined && locations.length > 0)
    throw stillIntact(desk, name, locations, "--node");
  const nodes = chosen === undefined ? [] : [chosen.nodeId];
  const outcome = await desk.submit({ kind: "reset_storage", name, nodes }, request);
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  return { name, node: chosen === undefined ? null : locationNodeName(desk.state.get(), chosen) };
}

async function adopt(request: RouteRequest<"adoptStorage">, desk: VolumeDesk) {
  const { name, from } = request.body;
  const locations = await locationsOf(desk, name, request);
  const state = desk.state.get();
  const node = findNode(desk, request.body.node);
  const here = locations.filter((each) => locationNodeName(state, each) === node.name);
  const otherwise = here.length > 0 ? here : locations.filter(({ lost }) => lost !== undefined);
  const replaced = choose(desk, { name, locations, given: from, otherwise, flag: "--from" });
  const hasFreeSlot = allStorageMounts(state).some(
    (mount) => mount.name === name && !findLocation(state, mount),
  );
  if (replaced === undefined && locations.length > 0 && !hasFreeSlot)
    throw stillIntact(desk, name, locations, "--from");
  for (const source of replaced === undefined ? [name] : sourcesOf(name, replaced)) {
    await requireOn(desk, node, source, request);
  }
  const command = { kind: "adopt_storage", name, nodeId: node.id } as const;
  const outcome = await desk.submit(
    { ...command, ...(replaced && { from: replaced.nodeId }) },
    request,
  );
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  return { name, node: node.name };
}

async function locationsOf(desk: VolumeDesk, name: string, options: Abortable) {
  await desk.catchUp(options);
  const state = desk.state.get();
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
  readonly otherwise: readonly StorageLocation[];
  readonly flag: string;
};

/** Selects a location on the intended node, preferring a lost one. */
function choose(desk: VolumeDesk, { name, locations, given, otherwise, flag }: Choice) {
  const isGiven = (each: StorageLocation) =>
    each.nodeId === given || locationNodeName(desk.state.get(), each) === given;
  const candidates = given === undefined ? otherwise : locations.filter(isGiven);
  if (given !== undefined && candidates.length === 0) {
    const known = nodeNames(desk, locations).join(", ") || "no node";
    throw new ApiError(
      "not_found",
      `The cluster has ${describeData(name)} on ${known}, not on ${given}.`,
    );
  }
  const names = nodeNames(desk, candidates);
  if (names.length <= 1) return candidates.find(({ lost }) => lost) ?? candidates[0];
  throw new ApiError(
    "invalid",
    `Replicas had ${describeData(name)} on each of ${names.join(", ")}. Select a node with ${flag}.`,
  );
}

function stillIntact(
  desk: VolumeDesk,
  name: string,
  locations: readonly StorageLocation[],
  flag: string,
) {
  const names = nodeNames(desk, locations);
  return new ApiError(
    "conflict",
    `The cluster still has ${describeData(name)} on ${names.join(", ")}. To stop using that data, add ${flag} ${names[0]}`,
  );
}

function nodeNames({ state }: VolumeDesk, locations: readonly StorageLocation[]): string[] {
  return [...new Set(locations.map((each) => locationNodeName(state.get(), each)))].sort();
}

async function requireOn(desk: VolumeDesk, node: ClusterNode, name: string, options: Abortable) {
  const [isThere] = name.startsWith("/")
    ? await Array.fromAsync(desk.peers.hasPath(node.id, { name }, options))
    : (await volumesOn(desk, node, { name }, options)).map(({ status }) => status !== "incomplete");
  if (!isThere)
    throw new ApiError(
      "not_found",
      `${node.name} does not have ${name}. Put the data there first.`,
    );
}
