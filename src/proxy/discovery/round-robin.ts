// Balances service connections across the tasks behind a virtual IP.

import { type Random, randomBelow } from "../../lib/index.ts";
import { pickByRendezvous } from "../../lib/rendezvous.ts";
import { type DiscoveryTask, type IpProtocol, ranks } from "./discovery-table.ts";
import { groupByLocality } from "./locality.ts";
import { type DirectoryEntry, listListeningTasks, selectTargetTasks } from "./service-directory.ts";

export type RoundRobinTarget = {
  readonly protocol: IpProtocol;
  readonly port: number;
  /** The kernel's fast path has already given local containers their share. */
  readonly isPastFastPath: boolean;
  /** Set for session affinity. */
  readonly clientHash?: number | undefined;
};

type Rotation = { readonly tasks: readonly DiscoveryTask[]; cursor: number };

/** Keeps a round-robin cursor for each address and port. */
export class TaskRoundRobin {
  readonly #random: Random;
  readonly #rotations = new WeakMap<DirectoryEntry, Map<string, Rotation>>();

  constructor(random: Random) {
    this.#random = random;
  }

  /** Yields the next task, followed by the fallbacks to try if it fails. */
  *order(entry: DirectoryEntry, target: RoundRobinTarget): Iterable<DiscoveryTask> {
    const rotation = this.#getRotation(entry, target);
    const { tasks, cursor } = rotation;
    const first =
      target.clientHash !== undefined
        ? pickByRendezvous(
            target.clientHash,
            tasks.map((task) => ({ taskId: task.id, task })),
            () => true,
          )?.task
        : tasks[cursor % tasks.length];
    if (first === undefined) return;
    rotation.cursor += 1;
    yield first;
    const spare = listListeningTasks(entry, target.protocol, target.port).filter(
      (task) => (task.rank ?? 0) <= ((first.rank ?? 0) | ranks.unattended),
    );
    const groups = [tasks, ...groupByLocality(spare, entry.service.tiers, ({ id }) => id)];
    // Start at random. Otherwise the failed task's successor would get a double share.
    const others = new Set(
      groups.flatMap((group) => [
        ...group.slice(randomBelow(this.#random, group.length)),
        ...group,
      ]),
    );
    others.delete(first);
    yield* others;
  }

  #getRotation(
    entry: DirectoryEntry,
    { protocol, port, isPastFastPath }: RoundRobinTarget,
  ): Rotation {
    const rotations = this.#rotations.get(entry) ?? new Map<string, Rotation>();
    const key = `${protocol} ${port} ${isPastFastPath}`;
    const known = rotations.get(key);
    if (known !== undefined) return known;
    const all = selectTargetTasks(entry, protocol, port);
    const rest = isPastFastPath ? all.filter(({ here }) => here?.address === undefined) : all;
    const tasks = rest.length > 0 ? rest : all;
    const rotation = { tasks, cursor: randomBelow(this.#random, tasks.length) };
    this.#rotations.set(entry, rotations.set(key, rotation));
    return rotation;
  }
}
