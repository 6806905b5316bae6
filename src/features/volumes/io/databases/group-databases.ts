// Decides which data belongs to a running database, and so must be read at one instant.

import type { Abortable } from "../../../../lib/index.ts";
import type { Database } from "../../../../model/state/backups/backup-status.ts";
import type { Task } from "../../../../model/state/index.ts";
import type { VolumeDeps } from "../volume-deps.ts";
import { findDatabases } from "./find-database.ts";
import { type DataPart, type LiveData, listWriters, runsDatabase } from "./live-data.ts";

export type InspectedData = LiveData & {
  readonly writers: readonly Task[];
  /** The databases that its files show. */
  readonly found: readonly (Database & { readonly part: DataPart })[];
};

export type DatabaseGroup = {
  readonly members: readonly InspectedData[];
  /** If not, it has only SQLite databases, of which each lies in one directory. */
  readonly hasServer: boolean;
};

export async function inspectLiveData(
  deps: VolumeDeps,
  data: LiveData,
  options: Abortable,
): Promise<InspectedData> {
  const found = [];
  for (const part of data.parts)
    for (const database of part.path ? await findDatabases(part.path, options) : [])
      found.push({ ...database, part });
  return { ...data, found, writers: listWriters(deps, data) };
}

/** A server may keep its log or some tables on any volume that it writes to. */
export function groupDatabases(
  deps: VolumeDeps,
  all: readonly InspectedData[],
): readonly DatabaseGroup[] {
  const exempt = all.filter(({ acceptsLive }) => acceptsLive).flatMap(({ writers }) => writers);
  const isServer = (task: Task) => runsDatabase(deps, task) && !includesTask(exempt, task);
  const inUse = all.filter(({ acceptsLive, writers }) => !acceptsLive && writers.length > 0);
  const servers = inUse.flatMap(({ found, writers }) =>
    found.some(({ type }) => type !== "sqlite") ? writers : writers.filter(isServer),
  );
  let groups: readonly DatabaseGroup[] = [];
  for (const data of inUse) {
    const own = data.writers.filter((task) => includesTask(servers, task));
    if (own.length === 0 && data.found.length === 0) continue;
    const joined = groups.filter(({ members }) =>
      members.some(({ writers }) => own.some((task) => includesTask(writers, task))),
    );
    const members = [...joined.flatMap((group) => group.members), data];
    const others = groups.filter((group) => !joined.includes(group));
    groups = [...others, { members, hasServer: own.length > 0 }];
  }
  return groups;
}

/** The data in use that belongs to no database. `live` declines the pause of its writers. */
export function listOtherData(
  all: readonly InspectedData[],
  groups: readonly DatabaseGroup[],
): readonly InspectedData[] {
  const exempt = all.filter(({ acceptsLive }) => acceptsLive).flatMap(({ writers }) => writers);
  return all.filter(
    (data) =>
      data.writers.length > 0 &&
      !data.writers.some((task) => includesTask(exempt, task)) &&
      !groups.some(({ members }) => members.includes(data)),
  );
}

function includesTask(tasks: readonly Task[], { id }: Task): boolean {
  return tasks.some((task) => task.id === id);
}
