import { ApiError, type VolumeStep, type VolumeView } from "../../../api/contract/index.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import type { Abortable } from "../../../lib/index.ts";
import { networkShareId, runsPerNode } from "../../../model/spec/index.ts";
import { allowsNode, describeAffinity } from "../../../model/state/claims/claim-problems.ts";
import { volumesWithSource } from "../../../model/state/claims/claims.ts";
import {
  type ClusterNode,
  describeUnmetConstraint,
  engineVolumesOf,
  findUnmetConstraint,
  hostPathsOf,
  isSharedWith,
  listStorageToProbe,
  locationNodeName,
  locationsOfVolume,
  reportedProbe,
  sourcesOf,
  statusOf,
  type Task,
  taskResources,
  usesOfVolume,
} from "../../../model/state/index.ts";
import { groupOfVolume } from "../../../model/state/replication/groups.ts";
import { describeUnschedulable } from "../../../model/state/scheduling/schedulability.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";
import { isLeftoverCopy } from "../deletion.ts";
import { bindingsMovingWith, type StorageBinding } from "../storage-move.ts";
import {
  findNode,
  findSourceVolume,
  listNodeVolumes,
  refuseForeignUser,
  type VolumeContext,
} from "./find-volumes.ts";
import { activeTasks } from "./volume-locks.ts";
import { asApiError } from "./volume-rpc.ts";

type Request = RouteRequest<"copyVolume">;

/**
 * Copies a volume to another node: stops its tasks, copies, verifies, and only then moves the
 * tasks. The original is never modified.
 */
export async function* runVolumeCopy(
  context: VolumeContext,
  request: Request,
): AsyncGenerator<VolumeStep> {
  const {
    params: { volume },
    body,
    author,
    signal,
  } = request;
  const { from, to, views, leftBehind, bindings } = await planCopy(context, request);
  const volumes = views.map(({ name }) => name);
  const purpose = `copied from ${from.name} to ${to.name}`;
  await using lock = await context.locks.acquire(
    { volumes: [...volumes, ...leftBehind], nodes: [from.id, to.id], purpose },
    { author, signal },
  );
  const { services } = lock;
  const notDone = `${volumes.join(", ")} not ${purpose}; tasks restart on ${from.name}, which still has all the data.`;
  let failure: string | undefined = `${notDone} The command was interrupted.`;
  try {
    yield { step: "stopping", volume, node: from.name, services };
    await lock.waitUntilStopped();
    const added = bindingsMovingWith(context.state.get(), volume, from.id).find(
      ({ name }) => !bindings.some((each) => each.name === name) && !volumes.includes(name),
    );
    if (added) throw conflict(`${added.service} has started using ${added.name} too. Try again.`);
    for (const { name, options, labels, isOwn, sizeBytes } of views) {
      // The plan was made without the lock. The data may have been moved or lost since.
      const checkSource = () =>
        findSourceVolume(context, { name, on: from.id, flag: "--from" }, lock);
      if (groupOfVolume(context.state.get(), name))
        throw conflict(`${name} has moved into a pool. Try again.`);
      const [existing] = await listNodeVolumes(context, to, { name }, lock);
      checkTargetFree(context, { source: (await checkSource()).view, existing }, to, body);
      const definition = { name, options, labels, isForeign: !isOwn };
      const fillRequest = { definition, from: from.id, replace: body.replace ?? false };
      for await (const progress of context.peers.fill(to.id, fillRequest, lock)) {
        yield { ...progress, volume: name, node: to.name, totalBytes: sizeBytes ?? undefined };
      }
      await checkSource();
    }
    failure = undefined;
  } catch (error) {
    const { code, message } = asApiError(error);
    if (!signal.aborted) failure = `${notDone} ${message}`;
    throw new ApiError(code, failure ?? message);
  } finally {
    if (failure !== undefined) context.recordEvent("VolumeWorkFailed", volume, failure);
  }
  await lock.releaseTo(to.id);
  for (const name of volumes)
    context.recordEvent("VolumeCopied", name, `${name} was ${purpose}; the original is kept.`);
  yield { step: "done", volume, node: to.name, services };
}

/** Runs every possible check before any task is stopped. */
async function planCopy(context: VolumeContext, { params: { volume }, body, signal }: Request) {
  await context.catchUp({ signal });
  const to = findNode(context, body.to);
  const { node: from, view } = await findSourceVolume(
    context,
    { name: volume, on: body.from, flag: "--from" },
    { signal },
  );
  if (from.id === to.id) {
    throw conflict(
      `The volume ${volume} is already on ${to.name}. To copy it from another node, use --from.`,
    );
  }
  const bindings = bindingsMovingWith(context.state.get(), volume, from.id);
  const moved = bindings.filter(
    ({ kind, location }) => kind !== "path" && location.nodeId === from.id,
  );
  const anonymous = moved.filter(({ kind }) => kind === "image").map(({ name }) => name);
  const leftBehind = body.leaveUnnamed ? anonymous.filter((name) => name !== view.storage) : [];
  const copied = moved.filter(({ name }) => !leftBehind.includes(name));
  const views = await sourceViews(context, { view, from, bindings: copied }, { signal });
  for (const each of views) {
    checkMovable(context, each, to);
    const [existing] = await listNodeVolumes(context, to, { name: each.name }, { signal });
    checkTargetFree(context, { source: each, existing }, to, body);
  }
  await checkHostPaths(context, { bindings, from, to }, { signal });
  const tasks = activeTasks(context, { volumes: views.map(({ name }) => name), nodes: [from.id] });
  checkCapacity(context, to, tasks);
  // Anonymous volumes without a record are scratch space.
  const unnamed = tasks.find(
    (task) =>
      statusOf(context.observations.get(), task)?.holdsVolumes && !anonymous.includes(task.service),
  );
  if (unnamed !== undefined && !body.leaveUnnamed) {
    throw conflict(
      `${unnamed.service} also has anonymous volumes, which would be empty on ${to.name}. If their data does not matter, add --leave-unnamed.`,
    );
  }
  return { from, to, views, leftBehind, bindings };
}

type Move = { readonly from: ClusterNode; readonly bindings: readonly StorageBinding[] };

/** The volumes to copy. One that no service mounts now is skipped if it no longer exists. */
async function sourceViews(
  context: VolumeContext,
  { view, from, bindings }: Move & { readonly view: VolumeView },
  options: Abortable,
): Promise<readonly VolumeView[]> {
  const views = new Map([[view.name, view]]);
  for (const { name: storage, service, location } of bindings) {
    for (const name of engineVolumesOf(storage, location).filter((each) => !views.has(each))) {
      const isMounted =
        context.state.get().services.has(service) && sourcesOf(storage, location).includes(name);
      if (!isMounted && (await listNodeVolumes(context, from, { name }, options)).length === 0)
        continue;
      views.set(
        name,
        (await findSourceVolume(context, { name, on: from.id, flag: "--from" }, options)).view,
      );
    }
  }
  return [...views.values()];
}

/** Host paths are not copied, and a task whose storage is on two nodes can run on neither. */
async function checkHostPaths(
  context: VolumeContext,
  { bindings, from, to }: Move & { readonly to: ClusterNode },
  options: Abortable,
): Promise<void> {
  const state = context.state.get();
  for (const { name, kind, service, location } of bindings) {
    if (kind !== "path" || location.nodeId === to.id) continue;
    const probe = reportedProbe(context.observations.get(), to.id, name);
    // The paths of a removed service are not probed.
    const shareId = probe || listStorageToProbe(state).has(name) ? probe?.shareId : networkShareId;
    if (isSharedWith(state, name, location, shareId)) continue;
    const node = locationNodeName(state, location);
    throw conflict(
      `${service} also has data in the host path ${name} on ${node}, which is not copied. Stop the service and copy that path yourself. Then, before you repeat this: skein volume adopt ${name} --node ${to.name} --from ${node}`,
    );
  }
  const paths = bindings.flatMap(({ service, slot }) => {
    const spec = state.services.get(service)?.spec;
    const mounts = spec ? hostPathsOf(spec, spec.template, slot) : [];
    return mounts
      .filter(({ mount }) => !mount.createsSource)
      .map(({ name }) => [name, service] as const);
  });
  for (const [name, service] of new Map(paths)) {
    const isOn = async ({ id }: ClusterNode) =>
      (await Array.fromAsync(context.peers.hasPath(id, { name }, options)))[0];
    if ((await isOn(to)) || !(await isOn(from))) continue;
    throw conflict(
      `${service} mounts the host path ${name}, which ${to.name} does not have. Create it there first.`,
    );
  }
}

function checkMovable(
  { state, observations }: VolumeContext,
  view: VolumeView,
  to: ClusterNode,
): void {
  const { name, kind, services } = view;
  if (groupOfVolume(state.get(), name)) {
    throw conflict(
      `The volume ${name} is in a pool, and moves with only a short pause: skein volume move ${name} --to ${to.name}`,
    );
  }
  if (view.role !== undefined || view.originalOf !== undefined)
    throw conflict(
      `Cannot copy ${name}: no service can use it. See: skein volume export VOLUME FILE`,
    );
  if (kind !== "engine") {
    throw conflict(
      `Cannot copy ${name}: its files are not managed by the container engine (${kind}). See: skein volume export VOLUME FILE`,
    );
  }
  refuseForeignUser(view);
  const uses = usesOfVolume(state.get(), name);
  if (uses.length === 0 && services.length > 0 && view.storage === undefined) {
    throw conflict(
      `${name} is an anonymous volume, so no task would follow it. Export it, and import it into a named volume.`,
    );
  }
  const known = { node: to, report: observations.get().reports.get(to.id) };
  const [persistent] = volumesWithSource(state.get(), name);
  if (persistent && !allowsNode(persistent, known))
    throw conflict(
      `Cannot copy ${name} to ${to.name}: ${describeAffinity(persistent)}. Choose another.`,
    );
  for (const [service, { spec }] of state.get().services) {
    if (!services.includes(service)) continue;
    const mount = uses.find((use) => use.service === service)?.mount;
    if ((runsPerNode(spec.mode) && !persistent) || mount?.source?.includes(".Node.")) {
      throw conflict(
        `${service} has a separate volume ${name} on each node. See: skein volume export VOLUME FILE`,
      );
    }
    const unmet = findUnmetConstraint(spec, known);
    if (unmet === undefined) continue;
    throw conflict(
      `${service} may not run on ${to.name}: ${describeUnmetConstraint(unmet, known)}. Change that first.`,
    );
  }
}

function checkTargetFree(
  { state }: VolumeContext,
  { source, existing }: { readonly source: VolumeView; readonly existing: VolumeView | undefined },
  to: ClusterNode,
  { replace }: Request["body"],
): void {
  const { name, storage = name } = source;
  const status = existing?.status;
  const locations = locationsOfVolume(state.get(), name);
  const [sourceFile, targetFile] = [source.node, to.name].map((node) => `${name}-${node}.tgz`);
  if (isLeftoverCopy(source) && locations.every(({ lost }) => lost)) {
    throw conflict(
      `The copy of ${name} on ${source.node} is not the current data. To make it current, first run: skein volume adopt ${storage} --node ${source.node}`,
    );
  }
  if (locations.some(({ nodeId }) => nodeId === to.id)) {
    // No task would follow a copy of leftover data, whichever node it goes to.
    const remedy = isLeftoverCopy(source)
      ? `To replace it with the data on ${source.node}, first: skein volume export ${name} ${sourceFile} --node ${source.node}\nThen: skein volume import ${name} ${sourceFile} --node ${to.name} --replace`
      : "Choose another node, or add one.";
    const use =
      status === "kept"
        ? "for a rollback or a replica that was scaled down"
        : status === "used"
          ? "in use"
          : "on record";
    throw conflict(`${to.name} has a volume ${name} ${use}, with data of its own. ${remedy}`);
  }
  if (existing !== undefined && status !== "incomplete" && !replace) {
    throw conflict(
      `${to.name} already has a volume ${name}, possibly with data that ${source.node} lacks. To save it: skein volume export ${name} ${targetFile} --node ${to.name}\nTo overwrite it, add --replace.`,
    );
  }
  // The engine does not delete a volume that a container mounts, even a stopped one.
  const holder = existing?.containers[0];
  if (holder !== undefined) {
    throw conflict(
      `The container ${holder.name} on ${to.name} mounts the volume ${name}. Remove the container first.`,
    );
  }
}

function checkCapacity(context: VolumeContext, to: ClusterNode, incoming: readonly Task[]): void {
  const closed = isShuttingDown(to) ? "shutting down" : describeUnschedulable(to);
  // Data that no task uses may be put on a cordoned node in advance.
  if (closed !== undefined && (closed !== "cordoned" || incoming.length > 0))
    throw conflict(`${to.name} is ${closed} and accepts no tasks. Choose another node.`);
  const state = context.state.get();
  const capacity = context.observations.get().reports.get(to.id)?.capacity;
  const existing = state.tasks
    .values()
    .filter(({ nodeId, desired, result }) => nodeId === to.id && desired === "running" && !result);
  const reserved = [...existing, ...incoming].map((task) => taskResources(state, task));
  for (const [amount, label] of [
    ["cpuMillis", "CPU"],
    ["memoryBytes", "memory"],
  ] as const) {
    if (
      reserved.reduce((sum, each) => sum + (each[amount] ?? 0), 0) <=
      (capacity?.[amount] ?? Infinity)
    )
      continue;
    throw conflict(
      `${to.name} does not have enough free ${label} for the reservations of the volume's tasks. Free some, or choose another node.`,
    );
  }
}

function conflict(message: string): ApiError {
  return new ApiError("conflict", message);
}
