// A node's steps in the operations of a group. Each can be repeated after a crash.

import {
  type Abortable,
  assert,
  backoffMs,
  codeOf,
  deadline,
  messageOf,
  type NodeId,
} from "../../../lib/index.ts";
import { formatSeconds } from "../../../lib/units.ts";
import { stopTimeMs } from "../../../model/spec/index.ts";
import { tasksWithVolumes, templateOf } from "../../../model/state/index.ts";
import { findStopConflict, nextEpoch } from "../../../model/state/replication/advance-operation.ts";
import {
  type GroupChange,
  maxOperationErrorLength,
} from "../../../model/state/replication/group-commands.ts";
import { snapshotName } from "../../../model/state/replication/groups.ts";
import type {
  GroupOperation,
  SnapshotRef,
  VolumeGroup,
} from "../../../model/state/replication/volume-group.ts";
import { isShuttingDown } from "../../../model/state/scheduling/shutdown.ts";
import {
  listLeavingDependents,
  sumLeaveTimesMs,
} from "../../../model/state/scheduling/stop-order.ts";
import { awaitTurn } from "../../../model/state/volumes/await-turn.ts";
import { fanOut } from "../../../transport/index.ts";
import { awaitNoWriters, createLive } from "./live-data.ts";
import type { LocalCopy } from "./local-copy.ts";
import type { Primary } from "./primary.ts";
import { findPromotable, findSnapshot, isCandidate, isLost, lastEpochOf, refOf } from "./rules.ts";
import { ensurePool } from "./space.ts";

type Step = {
  readonly copy: LocalCopy;
  readonly group: VolumeGroup;
  readonly operation: GroupOperation;
  readonly primary: Primary | undefined;
};

const whileRunning = { failingMs: 20_000, stalledMs: 300_000 };
export const whileStopped = { failingMs: 5_000, stalledMs: 30_000 };
/** A move stops the tasks once a cycle is this short, or after this many that were not. */
const shortCycleMs = 2_000;
const maxMoveCycles = 8;
/** A host that shuts down waits only a limited time for the move. */
const maxShutdownCycles = 2;
/** How long a failover waits for the last writes of a primary that is alive. */
const lastTransferMs = 5_000;
/** How long the writers get to end, beyond their grace period. */
const stopMarginMs = 60_000;
const maxActivationRetries = 6;

/** Does this node's work in the current phase, if it has any. Returns the change that reports it. */
export async function runStep(step: Step, options: Abortable): Promise<GroupChange | undefined> {
  const { copy, group, operation } = step;
  const { request, phase } = operation;
  if (phase === "choosing") return await offer(step, options);
  const actor = phase === "preparing" && request.kind === "restore" ? request.to : group.primary;
  if (actor !== copy.deps.self) return undefined;
  if (phase === "fencing") return await fence(step, options);
  // A job or an import is waited for, by retries that show the reason in the node's report.
  const conflict = phase === "preparing" && findStopConflict(copy.deps.state.get(), group);
  if (conflict) throw new Error(conflict);
  try {
    if (phase === "promoting") return await activate(step, options);
    if (phase === "preparing") return await prepare(step, options);
    return await (request.kind === "unpool" ? unpool(step, options) : promote(step, options));
  } catch (cause) {
    options.signal.throwIfAborted();
    const error = messageOf(cause).slice(0, maxOperationErrorLength);
    return { kind: "abort", operation: operation.id, error };
  }
}

async function prepare(step: Step, options: Abortable): Promise<GroupChange> {
  const { id, request } = step.operation;
  if (request.kind === "convert") await reserveSpace(step, request.volumes, options);
  if (request.kind === "move") await catchUp(step, request.to, options);
  if (request.kind === "restore") await checkRestorable(step, request.snapshot, options);
  if (request.kind === "unpool") await preparePlainVolumes(step, options);
  return { kind: "stop", operation: id };
}

async function reserveSpace({ copy, group }: Step, volumes: readonly string[], options: Abortable) {
  const { host, store } = copy.deps;
  await copy.requireComplete([...group.volumes, ...volumes], options);
  let dataBytes = 0;
  for (const volume of volumes) {
    const directory = await host.findPlainVolume(volume, options);
    if (directory !== undefined) dataBytes += await store.measure(directory, options);
  }
  using _lock = await copy.lock(options);
  if (group.epoch > 0) await copy.openLive(group, options);
  const pool = await ensurePool(copy, dataBytes, options);
  copy.requireNotAhead(pool, group);
  if (group.epoch === 0 && pool.liveEpoch() === undefined)
    await pool.createLive(0, undefined, options);
}

async function catchUp({ copy, group, primary }: Step, to: NodeId, options: Abortable) {
  const { self, state, clock } = copy.deps;
  assert(primary, "only an active epoch is moved");
  for (let cycle = 1; cycle <= maxMoveCycles; cycle += 1) {
    const startMs = clock.monotonic();
    await primary.flush(group, to, whileRunning, options);
    if (clock.monotonic() - startMs <= shortCycleMs) return;
    if (cycle >= maxShutdownCycles && isShuttingDown(state.get().nodes.get(self))) return;
  }
}

/** Retention spares the snapshot for as long as the operation names it. */
async function checkRestorable({ copy, group }: Step, ref: SnapshotRef, options: Abortable) {
  const pool = await copy.open(options);
  // The next epoch must be later than all that the pool has seen.
  copy.requireNotAhead(pool, { ...group, epoch: nextEpoch(group, ref) - 1 });
  const snapshot = findSnapshot(copy.snapshots(pool), ref);
  if (snapshot === undefined) throw copy.missingSnapshot(snapshotName(ref));
  const missing = group.volumes.find((name) => !snapshot.volumes.includes(name));
  if (missing === undefined) return;
  throw new Error(
    `Snapshot ${snapshotName(ref)} is older than volume ${missing}, which is restored with it. Choose a later one, or restore under a new name.`,
  );
}

async function promote(step: Step, options: Abortable): Promise<GroupChange> {
  const { copy, group, operation, primary } = step;
  const { request } = operation;
  const change = (node: NodeId, snapshot: SnapshotRef) =>
    ({ kind: "promote", operation: operation.id, node, snapshot: refOf(snapshot) }) as const;
  if (request.kind === "convert")
    return change(group.primary, await convert(step, request.volumes, options));
  await awaitStop(copy, group.volumes, options);
  if (request.kind === "restore") return change(request.to, request.snapshot);
  assert(request.kind === "move" && primary, "only an active epoch is moved");
  return change(request.to, await primary.flush(group, request.to, whileStopped, options));
}

/** The service is down during this wait, so it is limited. */
async function awaitStop(copy: LocalCopy, volumes: readonly string[], { signal }: Abortable) {
  const { state, self, clock } = copy.deps;
  const refusal = await awaitTurn(copy.deps, { volumes, nodes: [self] }, { signal });
  if (refusal !== undefined) throw new Error(refusal);
  const tasks = tasksWithVolumes(state.get(), { volumes, nodes: [self] });
  const stopTimesMs = tasks
    .flatMap((task) => templateOf(state.get(), task) ?? [])
    .map((template) => stopTimeMs(template));
  // The tasks still serve while their dependents stop.
  const dependents = tasks.flatMap((task) =>
    listLeavingDependents(state.get(), { ...task, desired: "stopped" }),
  );
  const timeoutMs =
    sumLeaveTimesMs(state.get(), dependents) + Math.max(0, ...stopTimesMs) + stopMarginMs;
  using limit = deadline(clock, { timeoutMs, signal });
  await awaitNoWriters(copy, volumes, { signal: limit.signal }).catch((cause: unknown) => {
    if (!limit.signal.aborted) throw cause;
    throw new Error(
      `Volume ${volumes.join(", ")} was still in use on ${copy.nodeName()} after ${formatSeconds(timeoutMs)}. Check that node's container engine, and stop any other container that mounts it.`,
      { cause },
    );
  });
}

async function convert({ copy, group }: Step, volumes: readonly string[], options: Abortable) {
  const { state, host, clock } = copy.deps;
  const all = [...group.volumes, ...volumes];
  // New volumes are not locked: their first task is waiting for this conversion.
  if (state.get().volumeLocks?.some((lock) => lock.group === group.id))
    await awaitStop(copy, all, options);
  await copy.requireComplete(all, options);
  using _lock = await copy.lock(options);
  const pool = await copy.openLive(group, options);
  for (const volume of volumes)
    await pool.putVolume(volume, await host.findPlainVolume(volume, options), options);
  return await pool.snapshot({ atMs: clock.now() }, options);
}

async function preparePlainVolumes({ copy, group }: Step, options: Abortable): Promise<void> {
  const { host, store } = copy.deps;
  await copy.requireComplete(group.volumes, options);
  const pool = await copy.openLive(group, options);
  let dataBytes = 0;
  for (const volume of group.volumes)
    dataBytes += await store.measure(pool.pathOf(volume), options);
  // They share the engine's disk.
  for (const volume of group.volumes) await host.preparePlainVolume(volume, dataBytes, options);
}

/** The pool stays the current data, and is left unchanged, until `dissolve` is committed. */
async function unpool({ copy, group, operation }: Step, options: Abortable): Promise<GroupChange> {
  await awaitStop(copy, group.volumes, options);
  await copy.requireComplete(group.volumes, options);
  const pool = await copy.openLive(group, options);
  const id = `${group.id} ${operation.id}`;
  for (const volume of group.volumes)
    await copy.deps.host.fillPlainVolume(volume, { id, directory: pool.pathOf(volume) }, options);
  return { kind: "dissolve", operation: operation.id };
}

/** A primary that returns in time keeps its role. Otherwise it hands over what it can. */
async function fence(
  { copy, group, operation, primary }: Step,
  options: Abortable,
): Promise<GroupChange> {
  if (operation.isAutomatic && !isLost(copy.deps.state.get(), group)) {
    const pool = await copy.openLive(group, options).catch(() => undefined);
    if (pool !== undefined)
      return { kind: "abort", operation: operation.id, error: "Its primary has returned." };
  }
  await awaitNoWriters(copy, group.volumes, options);
  await fanOut(
    group.standbys.filter((node) => isCandidate(group, node)),
    async (node, limit) => await primary?.flush(group, node, whileStopped, limit),
    { ...options, clock: copy.deps.clock, timeoutMs: lastTransferMs },
  );
  return { kind: "fenced", operation: operation.id };
}

async function offer(
  { copy, group, operation }: Step,
  options: Abortable,
): Promise<GroupChange | undefined> {
  const node = copy.deps.self;
  if (!isCandidate(group, node) || operation.offers?.some((each) => each.node === node))
    return undefined;
  // Waits for a transfer that is being completed or cancelled.
  using _lock = await copy.lock(options);
  const pool = await copy.openIntact(options);
  // This node was the primary of an epoch that the state has lost.
  if (pool && (pool.liveEpoch() ?? 0) > group.epoch)
    await pool.snapshot({ atMs: copy.deps.clock.now() }, options);
  const newest = pool && findPromotable(pool.snapshots(), group);
  const snapshot =
    pool && newest && lastEpochOf(pool) < nextEpoch(group, newest) ? newest : undefined;
  return {
    kind: "offer",
    operation: operation.id,
    node,
    ...(snapshot && { snapshot: refOf(snapshot) }),
  };
}

/** An abort no longer restarts the tasks, so a failure that may pass is retried first. */
async function activate({ copy, group }: Step, options: Abortable): Promise<GroupChange> {
  for (let retry = 0; ; retry += 1) {
    try {
      await createLive(copy, group, options);
      return { kind: "activate" };
    } catch (error) {
      if (codeOf(error) === "pool_broken" || retry === maxActivationRetries) throw error;
      await copy.deps.clock.sleep(backoffMs(retry, { initialMs: 250, maxMs: 8_000 }), options);
    }
  }
}
