import { ApiError, type VolumeStep, type VolumeView } from "../../../api/contract/index.ts";
import type { RouteRequest } from "../../../api/server/handler.ts";
import type { Abortable } from "../../../lib/index.ts";
import { networkShareId, runsPerNode } from "../../../model/spec/index.ts";
import {
  type ClusterNode,
  describeUnmet,
  engineVolumesOf,
  heldOf,
  hostPathsOf,
  isSharedWith,
  locationNodeName,
  locationsOfVolume,
  reportedProbe,
  sourcesOf,
  statusOf,
  type Task,
  unmetConstraint,
  usesOfVolume,
} from "../../../model/state/index.ts";
import { isLeftCopy } from "../deletion.ts";
import { bindingsMovingWith, type StorageBinding } from "../storage-move.ts";
import {
  findNode,
  findSource,
  refuseForeignUser,
  type VolumeDesk,
  volumesOn,
} from "./find-volumes.ts";
import { activeTasks } from "./volume-locks.ts";
import { asApiError } from "./volume-rpc.ts";

type Request = RouteRequest<"copyVolume">;

/**
 * Copies a volume to another node: stops its tasks, copies, verifies, and only then moves the
 * tasks. The original is never modified.
 */
export async function* copyVolume(desk: VolumeDesk, request: Request): AsyncGenerator<VolumeStep> {
  const {
    params: { volume },
    body,
    author,
    signal,
  } = request;
  const { from, to, views, leftBehind, bindings } = await planCopy(desk, request);
  const volumes = views.map(({ name }) => name);
  const purpose = `copied from ${from.name} to ${to.name}`;
  await using lock = await desk.locks.take(
    { volumes: [...volumes, ...leftBehind], nodes: [from.id, to.id], purpose },
    { author, signal },
  );
  const { services } = lock;
  const notDone = `${volumes.join(", ")} not ${purpose}; tasks restart on ${from.name}, which still has all the data.`;
  let failure: string | undefined = `${notDone} The command was interrupted.`;
  try {
    yield { step: "stopping", volume, node: from.name, services };
    await lock.untilStopped();
    const added = bindingsMovingWith(desk.state.get(), volume, from.id).find(
      ({ name }) => !bindings.some((each) => each.name === name) && !volumes.includes(name),
    );
    if (added) throw conflict(`${added.service} has started using ${added.name} too. Try again.`);
    for (const { name, options, labels, isOwn, sizeBytes } of views) {
      // The plan was made without the lock. The data may have been moved or lost since.
      const checkSource = () => findSource(desk, { name, on: from.id, flag: "--from" }, lock);
      const [there] = await volumesOn(desk, to, { name }, lock);
      refuseTaken(desk, { source: (await checkSource()).view, there }, to, body);
      const definition = { name, options, labels, isForeign: !isOwn };
      const order = { definition, from: from.id, replace: body.replace ?? false };
      for await (const progress of desk.peers.fill(to.id, order, lock)) {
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
    if (failure !== undefined) desk.tell("VolumeWorkFailed", volume, failure);
  }
  await lock.settleOn(to.id);
  for (const name of volumes)
    desk.tell("VolumeCopied", name, `${name} was ${purpose}; the original is kept.`);
  yield { step: "done", volume, node: to.name, services };
}

/** Runs every possible check before any task is stopped. */
async function planCopy(desk: VolumeDesk, { params: { volume }, body, signal }: Request) {
  await desk.catchUp({ signal });
  const to = findNode(desk, body.to);
  const { node: from, view } = await findSource(
    desk,
    { name: volume, on: body.from, flag: "--from" },
    { signal },
  );
  if (from.id === to.id) {
    throw conflict(
      `The volume ${volume} is already on ${to.name}. To copy it from another node, use --from.`,
    );
  }
  const bindings = bindingsMovingWith(desk.state.get(), volume, from.id);
  const moved = bindings.filter(
    ({ kind, location }) => kind !== "path" && location.nodeId === from.id,
  );
  const anonymous = moved.filter(({ kind }) => kind === "image").map(({ name }) => name);
  const leftBehind = body.leaveUnnamed ? anonymous.filter((name) => name !== view.storage) : [];
  const copied = moved.filter(({ name }) => !leftBehind.includes(name));
  const views = await sourceViews(desk, { view, from, bindings: copied }, { signal });
  for (const each of views) {
    refuseImmovable(desk, each, to);
    const [there] = await volumesOn(desk, to, { name: each.name }, { signal });
    refuseTaken(desk, { source: each, there }, to, body);
  }
  await refuseStranded(desk, { bindings, from, to }, { signal });
  const tasks = activeTasks(desk, { volumes: views.map(({ name }) => name), nodes: [from.id] });
  refuseUnfit(desk, to, tasks);
  // Anonymous volumes without a record are scratch space, or the cluster is too old to move them.
  const unnamed = tasks.find(
    (task) =>
      statusOf(desk.observations.get(), task)?.holdsVolumes && !anonymous.includes(task.service),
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
  desk: VolumeDesk,
  { view, from, bindings }: Move & { readonly view: VolumeView },
  options: Abortable,
): Promise<readonly VolumeView[]> {
  const views = new Map([[view.name, view]]);
  for (const { name: storage, service, location } of bindings) {
    for (const name of engineVolumesOf(storage, location).filter((each) => !views.has(each))) {
      const isMounted =
        desk.state.get().services.has(service) && sourcesOf(storage, location).includes(name);
      if (!isMounted && (await volumesOn(desk, from, { name }, options)).length === 0) continue;
      views.set(
        name,
        (await findSource(desk, { name, on: from.id, flag: "--from" }, options)).view,
      );
    }
  }
  return [...views.values()];
}

/** Host paths are not copied, and a task whose storage is on two nodes can run on neither. */
async function refuseStranded(
  desk: VolumeDesk,
  { bindings, from, to }: Move & { readonly to: ClusterNode },
  options: Abortable,
): Promise<void> {
  const state = desk.state.get();
  for (const { name, kind, service, location } of bindings) {
    if (kind !== "path" || location.nodeId === to.id) continue;
    const probe = reportedProbe(desk.observations.get(), to.id, name);
    // The paths of a removed service are not probed.
    if (isSharedWith(state, name, location, probe ? probe.shareId : networkShareId)) continue;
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
      (await Array.fromAsync(desk.peers.hasPath(id, { name }, options)))[0];
    if ((await isOn(to)) || !(await isOn(from))) continue;
    throw conflict(
      `${service} mounts the host path ${name}, which ${to.name} does not have. Create it there first.`,
    );
  }
}

function refuseImmovable(
  { state, observations }: VolumeDesk,
  view: VolumeView,
  to: ClusterNode,
): void {
  const { name, kind, services } = view;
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
  for (const [service, { spec }] of state.get().services) {
    if (!services.includes(service)) continue;
    const mount = uses.find((use) => use.service === service)?.mount;
    if (runsPerNode(spec.mode) || mount?.source?.includes(".Node.")) {
      throw conflict(
        `${service} has a separate volume ${name} on each node. See: skein volume export VOLUME FILE`,
      );
    }
    const unmet = unmetConstraint(spec, known);
    if (unmet === undefined) continue;
    throw conflict(
      `${service} may not run on ${to.name}: ${describeUnmet(unmet, known)}. Change that first.`,
    );
  }
}

function refuseTaken(
  { state }: VolumeDesk,
  { source, there }: { readonly source: VolumeView; readonly there: VolumeView | undefined },
  to: ClusterNode,
  { replace }: Request["body"],
): void {
  const { name, storage = name } = source;
  const status = there?.status;
  const locations = locationsOfVolume(state.get(), name);
  const [ofSource, ofTarget] = [source.node, to.name].map((node) => `${name}-${node}.tgz`);
  if (isLeftCopy(source) && locations.every(({ lost }) => lost)) {
    throw conflict(
      `The copy of ${name} on ${source.node} is not the current data. To make it current, first run: skein volume adopt ${storage} --node ${source.node}`,
    );
  }
  if (locations.some(({ nodeId }) => nodeId === to.id)) {
    // No task would follow a copy of leftover data, whichever node it goes to.
    const remedy = isLeftCopy(source)
      ? `To replace it with the data on ${source.node}, first: skein volume export ${name} ${ofSource} --node ${source.node}\nThen: skein volume import ${name} ${ofSource} --node ${to.name} --replace`
      : "Choose another node, or add one.";
    const use =
      status === "kept"
        ? "for a replica that was scaled down"
        : status === "used"
          ? "in use"
          : "on record";
    throw conflict(`${to.name} has a volume ${name} ${use}, with data of its own. ${remedy}`);
  }
  if (there !== undefined && status !== "incomplete" && !replace) {
    throw conflict(
      `${to.name} already has a volume ${name}, possibly with data that ${source.node} lacks. To save it: skein volume export ${name} ${ofTarget} --node ${to.name}\nTo overwrite it, add --replace.`,
    );
  }
  // The engine does not delete a volume that a container mounts, even a stopped one.
  const holder = there?.containers[0];
  if (holder !== undefined) {
    throw conflict(
      `The container ${holder.name} on ${to.name} mounts the volume ${name}. Remove the container first.`,
    );
  }
}

function refuseUnfit(desk: VolumeDesk, to: ClusterNode, coming: readonly Task[]): void {
  if (to.eligibility !== "active")
    throw conflict(`${to.name} is draining and accepts no tasks. Choose another node.`);
  const state = desk.state.get();
  const capacity = desk.observations.get().reports.get(to.id)?.capacity;
  const there = state.tasks
    .values()
    .filter(({ nodeId, desired, result }) => nodeId === to.id && desired === "running" && !result);
  const held = [...there, ...coming].map((task) => heldOf(state, task));
  for (const [amount, word] of [
    ["cpuMillis", "CPU"],
    ["memoryBytes", "memory"],
  ] as const) {
    if (
      held.reduce((sum, each) => sum + (each[amount] ?? 0), 0) <= (capacity?.[amount] ?? Infinity)
    )
      continue;
    throw conflict(
      `${to.name} does not have enough free ${word} for the reservations of the volume's tasks. Free some, or choose another node.`,
    );
  }
}

function conflict(message: string): ApiError {
  return new ApiError("conflict", message);
}
