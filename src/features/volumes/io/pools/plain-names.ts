// Keeps the engine from serving outdated or empty data under the name of a pooled volume.

import type { Volume } from "../../../../agent/runtime/index.ts";
import { type Abortable, messageOf } from "../../../../lib/index.ts";
import { stagingLabel } from "../../../../model/spec/storage/pool-names.ts";
import { groupOfVolume, groupsOf, locationOn } from "../../../../model/state/replication/groups.ts";
import { isCopyingOut } from "../../../../model/state/replication/unpool.ts";
import { pooledVolume, volumesPooledOn } from "../../pool-views.ts";
import { hasPooledCopy } from "../../volume-views.ts";
import type { PoolContext } from "./pool-context.ts";

/** Covers all names on this node. One failure blocks no other. */
export async function reconcileNames(context: PoolContext, options: Abortable): Promise<void> {
  const { state, self, engine } = context;
  // The files of a volume that was superseded long ago may still be in place, also on a former primary.
  const marked = (await engine.list(options)).filter(({ isSuperseded }) => isSuperseded);
  const names = new Set([...marked.map(({ name }) => name), ...volumesPooledOn(state.get(), self)]);
  const failures: unknown[] = [];
  for (const name of names)
    await supersedeName(context, name, options).catch((error: unknown) => failures.push(error));
  await releaseNames(context, options);
  await removeStaged(context, options);
  if (failures.length > 0) throw failures[0];
}

/** Marks the plain volumes that pools have just replaced, so that they are listed as originals. */
export async function markOriginals(context: PoolContext, options: Abortable): Promise<void> {
  const { state, engine } = context;
  if (groupsOf(state.get()).size === 0) return;
  for (const { name, isSuperseded, reinstatedBy } of await engine.list(options)) {
    // A listing must not wait for the quorum.
    if (isSuperseded || reinstatedBy !== undefined) continue;
    if (isReplaced(context, name)) await supersedeName(context, name, options);
  }
}

/** Makes the engine's volume unmountable if a pool has replaced it, even for another cluster. */
export async function supersedeName(context: PoolContext, name: string, options: Abortable) {
  const { state, engine, catchUp, logger } = context;
  const before = groupOfVolume(state.get(), name);
  const found = await engine.find(name, options);
  // After a restart, the state may be from before this volume left its pool.
  if (found?.reinstatedBy !== undefined) await catchUp(options);
  const hasLeftMeanwhile = before !== undefined && !groupOfVolume(state.get(), name);
  if (hasLeftMeanwhile || !needsMark(context, name, found)) return;
  try {
    await engine.superseded.mark(pooledVolume(state.get(), name), options);
  } catch (error) {
    // The mark keeps tasks off the old files, so the service need not wait for the rest.
    if (!(await engine.find(name, options))?.isSuperseded) throw error;
    logger.warn(
      { volume: name, error: messageOf(error) },
      "cannot move the outdated files of a pooled volume aside; other containers can still mount them",
    );
  }
}

/** Removes the placeholders of volumes whose data is no longer in a pool. */
async function releaseNames(context: PoolContext, options: Abortable): Promise<void> {
  const { state, engine, pools } = context;
  const orphaned = (await pools.listOrphans(options)).flatMap(({ volumes }) => volumes);
  await engine.superseded.removePlaceholders(
    (name) => !groupOfVolume(state.get(), name) && !orphaned.includes(name),
    options,
  );
}

/** Their files are now in the pool, as well as in the backup that they came from. */
async function removeStaged(context: PoolContext, options: Abortable): Promise<void> {
  const { state, self, engine, pools } = context;
  for (const { name, labels, isSuperseded } of await engine.list(options)) {
    if (!isSuperseded || !(stagingLabel in labels)) continue;
    if ((await engine.users(options)).some(({ volume }) => volume === name)) continue;
    if ((await pools.accessVolume(name, options)).kind !== "ready") continue;
    const group = groupOfVolume(state.get(), name);
    if (group?.primary !== self || group.operation !== undefined) continue;
    await engine.remove(name, options);
    await supersedeName(context, name, options);
  }
}

function needsMark(context: PoolContext, name: string, found: Volume | undefined): boolean {
  const group = groupOfVolume(context.state.get(), name);
  if (group && isCopyingOut(group)) return false;
  return found?.isSuperseded === true || isReplaced(context, name);
}

function isReplaced({ state, self }: PoolContext, name: string): boolean {
  const group = groupOfVolume(state.get(), name);
  // An import in place of lost data fills a plain volume.
  if (!group?.isActive || locationOn(state.get(), name, group.primary)?.lost) return false;
  return hasPooledCopy(state.get(), name, self);
}
