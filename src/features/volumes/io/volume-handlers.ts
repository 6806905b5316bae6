// API handlers that list, remove, copy, export and import volumes.

import { containerLabels } from "../../../agent/runtime/index.ts";
import { anonymousLabel } from "../../../agent/runtime/volume-store.ts";
import { ApiError, type VolumeStep, type VolumeView } from "../../../api/contract/index.ts";
import { rejectionError } from "../../../api/contract/problem.ts";
import type { RouteResponse } from "../../../api/contract/routes.ts";
import { auditEntry } from "../../../api/server/audit.ts";
import type { Handlers, RouteRequest } from "../../../api/server/handler.ts";
import { anyRequest, unfiltered } from "../../../api/server/rbac/checks.ts";
import { checkOwnership } from "../../../api/server/rbac/deployable.ts";
import { filterServiceKeys } from "../../../api/server/rbac/filters.ts";
import type { Scope } from "../../../api/server/rbac/scope.ts";
import { maskValues } from "../../../api/server/rbac/without-values.ts";
import { messageOf } from "../../../lib/index.ts";
import { portions } from "../../../lib/portions.ts";
import {
  type ClusterState,
  locationNodeName,
  locationsOfVolume,
  recordNameOf,
  storageOf,
  usesOfVolume,
} from "../../../model/state/index.ts";
import { removalRefusal } from "../deletion.ts";
import { findStandIn, whyImportUnused } from "../import-effect.ts";
import { copyVolume } from "./copy-volume.ts";
import {
  findNode,
  findSource,
  gatherVolumes,
  nodeWith,
  noVolume,
  refuseForeignUser,
  type VolumeDesk,
  volumesOn,
} from "./find-volumes.ts";
import { activeTasks, nodesSharing } from "./volume-locks.ts";
import { asApiError } from "./volume-rpc.ts";

const lineBytes = 256 * 1024;

export const volumeHandlers: Handlers<"volumes", VolumeDesk> = {
  listVolumes: {
    permission: { role: "viewer", authorize: anyRequest, filter: filterVolumes },
    handle: (request, desk) => gatherVolumes(desk, {}, request),
  },
  getVolume: {
    permission: {
      role: "viewer",
      authorize: (request, scope) => {
        if (!scope.mayUse({ kind: "volume", name: request.params.volume }))
          checkOwnVolume(request, scope);
      },
      filter: filterVolumes,
    },
    handle: async ({ params, signal }, desk) => {
      const found = await gatherVolumes(desk, { name: params.volume, withSize: true }, { signal });
      if (found.volumes.length === 0 && found.lost === undefined) throw noVolume(params.volume);
      return found;
    },
  },
  removeVolume: {
    permission: { role: "deploy", authorize: checkOwnVolume, filter: unfiltered },
    audit: ({ params, query }) =>
      auditEntry("rm", { kind: "volume", name: params.volume }, `on ${query.node}`),
    handle: removeVolume,
  },
  copyVolume: {
    permission: { role: "deploy", authorize: checkOwnVolume, filter: filterVolumeStep },
    audit: ({ params, body }, { node }) =>
      auditEntry(
        "copy",
        { kind: "volume", name: params.volume },
        `from ${node} to ${body.to}`,
        !!body.replace && "replace",
      ),
    handle: (request, desk) => explained(copyVolume(desk, request)),
  },
  exportVolume: {
    permission: { role: "deploy", authorize: checkOwnVolume, filter: filterVolumeStep },
    audit: ({ params }, { node }) =>
      auditEntry("export", { kind: "volume", name: params.volume }, `on ${node}`),
    handle: (request, desk) => explained(exportVolume(desk, request)),
  },
  importVolume: {
    permission: { role: "deploy", authorize: checkOwnVolume, filter: filterVolumeStep },
    audit: ({ params, body }, { node }) =>
      auditEntry(
        "import",
        { kind: "volume", name: params.volume },
        `on ${node}`,
        !!body.replace && "replace",
      ),
    handle: (request, desk) => explained(importVolume(desk, request)),
  },
};

function checkOwnVolume(
  { params }: { readonly params: { readonly volume: string } },
  scope: Scope,
) {
  checkOwnership(scope, { kind: "volume", name: params.volume });
}

function filterVolumes(
  view: RouteResponse<"listVolumes">,
  scope: Scope,
): RouteResponse<"listVolumes"> {
  const visible = (rows: readonly VolumeView[]) =>
    rows
      .filter(({ name }) => scope.mayUse({ kind: "volume", name }))
      .map((row) => ({
        ...row,
        services: filterServiceKeys(row.services, scope),
        ...(!scope.isWholeCluster && { containers: [] }),
        ...(!scope.canReadValues && {
          options: maskValues(row.options),
          labels: maskValues(row.labels),
        }),
      }));
  return {
    ...view,
    volumes: visible(view.volumes),
    ...(view.lost && { lost: visible(view.lost) }),
  };
}

function filterVolumeStep(
  view: RouteResponse<"copyVolume">,
  scope: Scope,
): RouteResponse<"copyVolume"> {
  return { ...view, ...(view.services && { services: filterServiceKeys(view.services, scope) }) };
}

async function removeVolume(request: RouteRequest<"removeVolume">, desk: VolumeDesk) {
  const [{ volume }, { node }] = [request.params, request.query];
  const state = desk.state.get();
  const lost = locationsOfVolume(state, volume).find(
    (each) => each.lost && locationNodeName(state, each) === node,
  );
  const options = { signal: request.signal };
  const list = lost && (await gatherVolumes(desk, { name: volume }, options));
  const view = list?.lost?.find((each) => each.node === node);
  if (lost === undefined || view === undefined) {
    await Array.fromAsync(desk.peers.remove(findNode(desk, node).id, { name: volume }, options));
    return {};
  }
  // Only its record is left to remove.
  const refusal = removalRefusal([view], { hasNode: true });
  if (refusal !== undefined) throw new ApiError("conflict", refusal);
  const outcome = await desk.submit(
    { kind: "forget_volume", volume, nodeId: lost.nodeId },
    request,
  );
  if (outcome.kind === "rejected") throw rejectionError(outcome);
  return {};
}

async function* explained(steps: AsyncIterable<VolumeStep>): AsyncGenerator<VolumeStep> {
  try {
    yield* steps;
  } catch (error) {
    throw asApiError(error);
  }
}

async function* exportVolume(
  desk: VolumeDesk,
  { params: { volume }, body, author, signal }: RouteRequest<"exportVolume">,
): AsyncGenerator<VolumeStep> {
  const { node, view } = await findSource(
    desk,
    { name: volume, on: body.node, flag: "--node" },
    { signal },
  );
  const about = { volume, node: node.name, totalBytes: view.sizeBytes ?? undefined };
  const where = { volumes: [volume], nodes: nodesSharing(desk, volume, node.id) };
  if (body.stop) {
    refuseForeignUser(view);
    if (view.kind === "memory")
      throw new ApiError("invalid", `${volume} is in memory: --stop would empty it.`);
  }
  await using lock = body.stop
    ? await desk.locks.take({ ...where, purpose: "exported" }, { author, signal })
    : undefined;
  if (lock !== undefined) yield { step: "stopping", ...about, services: lock.services };
  await lock?.untilStopped();
  let bytes = 0;
  for await (const portion of portions(
    desk.peers.read(node.id, volume, lock ?? { signal }),
    lineBytes,
  )) {
    bytes += portion.length;
    yield { step: "copying", ...about, bytes, data: portion.toString("base64") };
  }
  const services = new Set(activeTasks(desk, where).map(({ service }) => service));
  yield { step: "done", ...about, bytes, services: [...services] };
}

async function* importVolume(
  desk: VolumeDesk,
  { params: { volume }, body, author, signal }: RouteRequest<"importVolume">,
): AsyncGenerator<VolumeStep> {
  const { pieces, replace = false, force } = body;
  await using uploaded = new AsyncDisposableStack();
  for (const { digest } of pieces) uploaded.defer(() => desk.content.drop(digest));
  uploaded.use(desk.content.hold(pieces.map(({ digest }) => digest)));
  await desk.catchUp({ signal });
  const meant =
    body.node ?? (await nodeWith(desk, volume, "--node", { signal, isReplaced: replace }))?.id;
  const node = findNode(desk, meant ?? desk.self);
  const where = { volumes: [volume], nodes: nodesSharing(desk, volume, node.id) };
  const [there] = await volumesOn(desk, node, { name: volume }, { signal });
  if (there !== undefined) refuseForeignUser(there);
  if (!replace && there?.status === "used" && activeTasks(desk, where).length > 0) {
    throw new ApiError(
      "conflict",
      `The volume ${volume} on ${node.name} is in use. To stop its tasks and replace its files, add --replace.`,
    );
  }
  const definition = definitionOf(desk.state.get(), volume);
  const facts = () => ({ state: desk.state.get(), observations: desk.observations.get() });
  const about = {
    volume,
    node: node.name,
    totalBytes: pieces.reduce((sum, { size }) => sum + size, 0),
  };
  await using lock = await desk.locks.take({ ...where, purpose: "imported" }, { author, signal });
  try {
    yield { step: "stopping", ...about, services: lock.services };
    await lock.untilStopped();
    for await (const progress of desk.peers.fill(
      node.id,
      { definition, from: desk.self, pieces, replace, force },
      lock,
    )) {
      yield { ...progress, ...about };
    }
    await lock.settleOn(node.id, findStandIn(facts(), volume, node.id));
  } catch (error) {
    desk.tell(
      "VolumeWorkFailed",
      volume,
      `The import of ${volume} on ${node.name} failed: ${messageOf(error)}`,
    );
    throw error;
  }
  desk.tell("VolumeImported", volume, `${volume} on ${node.name} was imported from an archive.`);
  const warning = whyImportUnused(facts(), volume, node);
  yield { step: "done", ...about, services: lock.services, ...(warning && { warning }) };
}

/** Returns the driver and labels that the volume's services expect it to have. */
function definitionOf(state: ClusterState, name: string) {
  const { driver, volumeLabels } = usesOfVolume(state, name)[0]?.mount ?? {};
  const storage = recordNameOf(state, name);
  const { kind, namespace } = storageOf(state).get(storage) ?? {};
  const labels = {
    ...volumeLabels,
    ...(namespace && { "skein.namespace": namespace }),
    ...(kind === "image" && { [anonymousLabel]: "", [containerLabels.service]: storage }),
  };
  return { name, driver: driver?.name, options: driver?.options, labels, isForeign: false };
}
