// How the backups of volumes are labeled in a repository.

import type { BackupView } from "../../api/contract/storage/volume-backups.ts";
import { escapeControls } from "../../lib/escape-controls.ts";
import { perNodeSlot, type StorageLocation } from "../../model/state/index.ts";
import { positionOf } from "./order.ts";
import type { RepositorySnapshot } from "./repository-snapshot.ts";

/** The backups that one cluster has made of one line of data. Only they supersede each other. */
export type Series = Pick<BackupView, "volume" | "replica" | "lineage" | "cluster">;

export function replicaOf({ slot, nodeName }: StorageLocation): string {
  return slot === perNodeSlot ? nodeName : String(slot);
}

export function toSnapshotLabels(
  backup: Omit<BackupView, "id">,
  orderTags: RepositorySnapshot["tags"] = {},
): Omit<RepositorySnapshot, "id"> {
  const { volume, atMs, replica, lineage, cluster, method, isEmpty, bytes, siblings } = backup;
  const tags = {
    skein: "volume",
    replica,
    lineage,
    cluster,
    method,
    ...orderTags,
    ...pickOwnerTags(backup),
    ...(backup.database && { database: backup.database }),
    ...(backup.command && toCommandTags(backup.command)),
    ...(backup.isArchive && { archive: "true" }),
    ...(isEmpty && { empty: "true" }),
    ...(bytes !== undefined && { bytes: String(bytes) }),
    ...(backup.diskBytes !== undefined && { disk: String(backup.diskBytes) }),
    ...(siblings.length > 0 && { siblings: toListTag(siblings) }),
    ...toSetTags(backup),
  };
  return { host: volume, atMs, tags };
}

/** Leaves out the snapshots that are no backups of volumes. */
export function parseVolumeBackups(snapshots: readonly RepositorySnapshot[]): BackupView[] {
  return snapshots.flatMap((snapshot) => {
    const { id, host: volume, tags } = snapshot;
    const { skein, replica, lineage, cluster, method = "live", empty, bytes, siblings } = tags;
    if (skein !== "volume" || !replica || !lineage || !cluster) return [];
    const content = {
      method,
      isEmpty: empty !== undefined,
      siblings: parseListTag(siblings),
      ...parseSetTags(tags),
      ...(Number.isFinite(Number(tags["disk"])) && { diskBytes: Number(tags["disk"]) }),
      ...(tags["archive"] && { isArchive: true }),
      ...(tags["database"] && { database: tags["database"] }),
      ...parseCommandTags(tags),
    };
    const size = Number.isFinite(Number(bytes)) && { bytes: Number(bytes) };
    return {
      id,
      ...positionOf(snapshot),
      volume,
      replica,
      lineage,
      cluster,
      ...pickOwnerTags(tags),
      ...content,
      ...size,
    };
  });
}

type Command = NonNullable<BackupView["command"]>;

function toCommandTags(command: Command) {
  const { bytes, snapshot } = command;
  return {
    ...pickCommandTexts(command),
    ...(bytes !== undefined && { dumpBytes: String(bytes) }),
    ...(snapshot && { dumpSnapshot: snapshot }),
  };
}

function parseCommandTags(tags: RepositorySnapshot["tags"]) {
  const { task, container, dump, limit, dumpBytes, dumpSnapshot = "" } = tags;
  if (!task) return {};
  const size = Number.isFinite(Number(dumpBytes)) && { bytes: Number(dumpBytes) };
  const separate = /^[\da-f]+$/.test(dumpSnapshot) && { snapshot: dumpSnapshot };
  return {
    command: { ...pickCommandTexts({ task, container, dump, limit }), ...size, ...separate },
  };
}

function pickCommandTexts({ task, container, dump, limit }: Command) {
  return { task, ...(container && { container }), ...(dump && { dump }), ...(limit && { limit }) };
}

function pickOwnerTags({
  kind,
  namespace,
  claim,
}: Pick<BackupView, "kind" | "namespace" | "claim">) {
  return { ...(kind && { kind }), ...(namespace && { namespace }), ...(claim && { claim }) };
}

function toSetTags({ set, members = [], consistency }: Omit<BackupView, "id">) {
  if (set === undefined) return {};
  const names = members.map(({ volume, replica }) => `${replica}:${volume}`);
  return { set, members: toListTag(names), ...(consistency && { consistency }) };
}

function parseSetTags({ set, members: names, consistency }: RepositorySnapshot["tags"]) {
  if (!set) return {};
  const members = parseListTag(names).map((name) => {
    const [replica = "", ...rest] = name.split(":");
    return { volume: rest.join(":"), replica };
  });
  return { set, members, ...(consistency && { consistency }) };
}

/** A host path may contain the separator. */
function toListTag(names: readonly string[]): string {
  return names.map((name) => name.replaceAll("%", "%25").replaceAll("~", "%7E")).join("~");
}

function parseListTag(tag: string | undefined): string[] {
  return tag?.split("~").map((name) => name.replaceAll("%7E", "~").replaceAll("%25", "%")) ?? [];
}

/** What a repository has of one backup of a project. All parts have the same `atMs`. */
export type BackupSet = {
  readonly parts: readonly BackupView[];
  /** The members without a part. The backup is partial unless this is empty. */
  readonly missing: NonNullable<BackupView["members"]>;
  /** The weakest of its parts. Undefined if they may disagree. */
  readonly consistency: "instant" | "ordered" | undefined;
};

/** The backups of projects in a listing, by their id. Backups from before 0.7 are in none. */
export function groupSets(all: readonly BackupView[]): ReadonlyMap<string, BackupSet> {
  const sets = new Map<string, BackupSet>();
  for (const [id, parts] of Map.groupBy(all, ({ set }) => set)) {
    if (id === undefined) continue;
    const missing = (parts[0]?.members ?? []).filter(
      ({ volume, replica }) =>
        !parts.some((part) => part.volume === volume && part.replica === replica),
    );
    sets.set(id, { parts, missing, consistency: findWeakestConsistency(parts) });
  }
  return sets;
}

function findWeakestConsistency(parts: readonly BackupView[]): BackupSet["consistency"] {
  const levels = parts.map(({ consistency }) => consistency);
  if (levels.every((level) => level === "instant")) return "instant";
  return levels.every((level) => level === "instant" || level === "ordered")
    ? "ordered"
    : undefined;
}

export function backupsInSeries(backups: readonly BackupView[], series: Series): BackupView[] {
  const keys = ["volume", "replica", "lineage", "cluster"] as const;
  return backups.filter((each) => keys.every((key) => each[key] === series[key]));
}

/** False if the node failed between the uploads of volumes that belong together. */
export function hasSiblings(
  all: readonly BackupView[],
  { siblings, atMs, cluster }: BackupView,
): boolean {
  return siblings.every((volume) =>
    all.some((each) => each.volume === volume && each.atMs === atMs && each.cluster === cluster),
  );
}

/** Whether a backup's files may be inconsistent, and a command has saved the data another way. */
export function needsDump({ method, command }: BackupView): boolean {
  return method === "live" && command !== undefined;
}

/** A clause for a restore that has brought back only the files of such a backup. */
export function describeUnloadedDump({ command }: BackupView, volume: string): string {
  const dump = escapeControls(command?.dump ?? "that its command wrote");
  return `a database in ${volume} may be corrupt, because the dump ${dump} is not loaded`;
}
