import { type Applied, accepted, type CommandOf, rejected } from "../applied.ts";
import type { ClusterState } from "../cluster-state.ts";
import { type VolumeLock, volumeOfPlace } from "../volumes/volume-homes.ts";
import { homesOfVolume } from "../volumes/volume-uses.ts";

const maxVolumeLocks = 100;

export function lockVolumes(state: ClusterState, { lock }: CommandOf<"lock_volumes">): Applied {
  const others = (state.volumeLocks ?? []).filter(({ id }) => id !== lock.id);
  for (const { volumes, nodes, purpose } of others) {
    const volume = volumes.find((each) => lock.volumes.includes(each));
    if (volume === undefined || !nodes.some((node) => lock.nodes.includes(node))) continue;
    return rejected(
      state,
      "conflict",
      `The volume ${volume} is being ${purpose}. Wait until that is over.`,
    );
  }
  if (others.length < maxVolumeLocks) return accepted(withLocks(state, [...others, lock]));
  return rejected(
    state,
    "conflict",
    `${maxVolumeLocks} volumes are being worked on. Wait for one.`,
  );
}

/** One step, and only under the lock: no task can have written to the original since it was read. */
export function unlockVolumes(
  state: ClusterState,
  { id, home }: CommandOf<"unlock_volumes">,
): Applied {
  const { volumeLocks = [] } = state;
  const lock = volumeLocks.find((each) => each.id === id);
  if (lock === undefined || (home !== undefined && !state.nodes.has(home))) {
    return rejected(state, "stale", "The cluster has given the work on the volume up.");
  }
  const unlocked = withLocks(
    state,
    volumeLocks.filter((each) => each !== lock),
  );
  if (home === undefined) return accepted(unlocked);
  const volumeHomes = new Map(state.volumeHomes);
  for (const [place, node] of volumeHomes) {
    if (lock.volumes.includes(volumeOfPlace(place)) && lock.nodes.includes(node))
      volumeHomes.set(place, home);
  }
  // Nobody has used it yet: the first replica is to find it.
  for (const volume of lock.volumes) {
    if (homesOfVolume(state, volume).size === 0) volumeHomes.set(`${volume}#1`, home);
  }
  return accepted({ ...unlocked, volumeHomes });
}

export function forgetVolume(
  state: ClusterState,
  { volume, nodeId }: CommandOf<"forget_volume">,
): Applied {
  const others = state.volumeHomes
    .entries()
    .filter(([place, node]) => node !== nodeId || volumeOfPlace(place) !== volume);
  return accepted({ ...state, volumeHomes: new Map(others) });
}

function withLocks(
  { volumeLocks: _before, ...state }: ClusterState,
  volumeLocks: readonly VolumeLock[],
): ClusterState {
  return volumeLocks.length === 0 ? state : { ...state, volumeLocks };
}
