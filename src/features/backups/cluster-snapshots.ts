// How a cluster's backups are laid out in a repository. Each is one snapshot of the state, which
// refers to attachments: snapshots of images and synced files that all backups of a cluster share.

import { type Position, positionOf } from "./order.ts";
import type { RepositorySnapshot } from "./repository-snapshot.ts";

/** No volume has this name. */
export const clusterHost = "skein:cluster";

/** Every listing of the repository has the tags of all snapshots. */
const maxNamespaceTagLength = 4_096;

export type SavedNamespaces = {
  /** Those with a service or workload. */
  readonly active: readonly string[];
  /** Those with only data or other objects, as after `down`. */
  readonly idle: readonly string[];
};

export type StateSnapshot = Position & {
  readonly id: string;
  readonly cluster: string;
  /** The cluster's name, or those of some nodes. */
  readonly name: string;
  /** A snapshot with fewer bytes is the remainder of an interrupted upload. */
  readonly bytes: number;
  /** Absent in backups of version 0.3, and if there are too many. */
  readonly namespaces?: SavedNamespaces;
  /** By the key of their content. Only an attachment that a state refers to is known to be whole. */
  readonly attachments: ReadonlyMap<string, RepositorySnapshot>;
};

export function stateTags(
  { cluster, name, bytes, namespaces }: Omit<StateSnapshot, "id" | "atMs" | "attachments">,
  attachments: readonly string[],
) {
  const tags = { kind: "state", cluster, name, bytes: String(bytes), uses: attachments.join(".") };
  if (namespaces === undefined) return tags;
  const active = namespaces.active.join("~");
  const idle = namespaces.idle.join("~");
  return active.length + idle.length > maxNamespaceTagLength ? tags : { ...tags, active, idle };
}

/** Keeps the order of `snapshots`. */
export function parseStateSnapshots(
  snapshots: readonly RepositorySnapshot[],
): readonly StateSnapshot[] {
  const byId = new Map(snapshots.map((each) => [each.id, each]));
  return snapshots.flatMap((snapshot) => {
    const { id, host, tags } = snapshot;
    const { kind, cluster, name = "", bytes, uses = "", active, idle = "" } = tags;
    if (host !== clusterHost || kind !== "state" || cluster === undefined) return [];
    const used = uses.split(".").flatMap((each) => byId.get(each) ?? []);
    const attachments = new Map(used.map((each) => [each.tags["key"] ?? "", each]));
    const state = { id, ...positionOf(snapshot), cluster, name, bytes: Number(bytes), attachments };
    if (active === undefined) return state;
    return { ...state, namespaces: { active: splitNames(active), idle: splitNames(idle) } };
  });
}

function splitNames(tag: string): readonly string[] {
  return tag === "" ? [] : tag.split("~");
}
