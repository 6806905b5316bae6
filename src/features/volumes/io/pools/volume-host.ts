// Answers the replicator's requests about this node's containers and plain volumes.

import type { Abortable } from "../../../../lib/index.ts";
import { storageKind } from "../../../../model/spec/index.ts";
import { poolVolumePrefix } from "../../../../model/spec/storage/pool-names.ts";
import { hasTaskEnded } from "../../../../model/state/has-task-ended.ts";
import { describeLoss, nodeName, tasksWithVolumes } from "../../../../model/state/index.ts";
import { groupOfVolume, locationOn } from "../../../../model/state/replication/groups.ts";
import type { ReplicationHost } from "../../../replication/host.ts";
import { onChange } from "../../storage-controllers.ts";
import { describeSuperseded, holdsData } from "../../storage-guard.ts";
import { supersedeName } from "./plain-names.ts";
import type { PoolContext } from "./pool-context.ts";
import type { PoolMounts } from "./pool-mounts.ts";

type VolumeHost = Omit<ReplicationHost, "enforcesLease">;

/** The process runtime mounts nothing. */
export const hostWithoutEngine: VolumeHost = {
  changes: [],
  hasWriters: async () => false,
  findPlainVolume: async () => undefined,
  isIncomplete: async () => false,
  releaseVolumes: async () => undefined,
  preparePlainVolume: async () => undefined,
  fillPlainVolume: async () => undefined,
};

export function createVolumeHost(context: PoolContext, mounts: PoolMounts): VolumeHost {
  const { self, state, observations, engine, bindings } = context;
  const progress = onChange(observations, () => {
    const report = observations.get().reports.get(self);
    return state.get().volumeLocks ? [report?.tasks, report?.appliedIndex] : [];
  });
  return {
    changes: [progress()],
    async hasWriters(volumes, options) {
      const isLocked = state
        .get()
        .volumeLocks?.some((lock) => lock.volumes.some((name) => volumes.includes(name)));
      // Without a lock, nothing stops the tasks. They wait for the pool, or the engine lists them.
      const mayStart = tasksWithVolumes(state.get(), { volumes, nodes: [self] })
        .filter(({ id, desired }) => (isLocked || desired !== "running") && !mounts.isWaiting(id))
        .some((task) => !hasTaskEnded(observations.get(), task));
      if (mayStart) return true;
      const users = await engine.users(options).catch(() => undefined);
      const running = users?.filter(({ isRunning }) => isRunning);
      return (
        running?.some(({ volume }) => volumes.includes(bindings.volumeOf(volume) ?? volume)) ?? true
      );
    },
    findPlainVolume: (name, options) => findPlainVolume(context, name, options),
    isIncomplete: async (name) => context.isIncomplete(name),
    async releaseVolumes(_group, volumes, options) {
      await bindings.release(volumes, options);
      const isGone = (name: string) => volumes.includes(name) && !groupOfVolume(state.get(), name);
      await engine.superseded.removePlaceholders(isGone, options);
    },
    async preparePlainVolume(name, sizeBytes, options) {
      await supersedeName(context, name, options);
      await engine.superseded.checkReinstatement(name, sizeBytes, options);
    },
    fillPlainVolume: (name, source, options) => engine.superseded.reinstate(name, source, options),
  };
}

async function findPlainVolume(context: PoolContext, name: string, options: Abortable) {
  const { self, engine, pools } = context;
  const [volume, found] = [await engine.find(name, options), await engine.probe(name, options)];
  const state = context.state.get();
  const location = locationOn(state, name, self);
  const node = nodeName(state, self);
  const refusal = (cause: string) => new Error(`Cannot convert volume ${name}: ${cause}`);
  if (context.isIncomplete(name)) throw refusal("a copy or import did not finish. Repeat it.");
  if (location?.hasData && !holdsData(location, found))
    throw refusal(
      `${describeLoss(state, name, { lost: "missing", ...location })}. See: skein volume locations`,
    );
  // Otherwise each attempt would stop the tasks in vain.
  const foreign = (await engine.users(options)).find(
    (user) => user.volume === name && user.isRunning && !user.isOwn,
  );
  if (foreign) throw refusal(`the container ${foreign.name} on ${node} is using it. Stop it.`);
  // After a reset, the volume starts empty.
  if (!location?.hasData && state.storage?.get(name)?.hasOutdatedCopies) return undefined;
  if (volume === undefined) {
    const orphan = (await pools.listOrphans(options)).find(({ volumes }) => volumes.includes(name));
    if (orphan === undefined) return undefined;
    throw refusal(
      `it would start empty, although ${node} has its data in a pool of an earlier cluster. That is listed as the volume ${poolVolumePrefix}${orphan.group}: export it if you need the files, and remove it.`,
    );
  }
  if (volume.isSuperseded) throw refusal(`${describeSuperseded(name, node)}.`);
  if (storageKind({ name: volume.driver, options: volume.options }) !== "engine")
    throw refusal(`on ${node}, it has a driver or mount options. Import it into a plain volume.`);
  if (found?.identity === undefined)
    throw refusal(`the daemon of ${node} cannot see its files. Run it as root on the host.`);
  return volume.mountpoint;
}
