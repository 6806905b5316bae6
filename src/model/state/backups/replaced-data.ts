// The data that finished restores have replaced, and keep. See docs/design/storage.md#undoing-a-restore.

import { z } from "zod";
import type { DatabaseUse } from "../databases/database-record.ts";
import type { Restore, RestoredData } from "./restore-record.ts";

/** Covers a weekend, and a mistake that shows only after some days. */
export const replacedDataKeptMs = 7 * 86_400_000;
/** Of one volume. A script that restores every hour would otherwise fill the disk. */
export const maxReplacedCopies = 5;

/** What one restore has kept of one volume on one node. */
export type ReplacedData = Pick<
  RestoredData,
  "volume" | "node" | "service" | "slot" | "lineage" | "group" | "keptSnapshot"
> & {
  /** That of the restore. A restore from this id undoes it. */
  readonly id: string;
  /** See {@link Restore}. */
  readonly scope?: string;
  /** When its services stopped. */
  readonly atMs: number;
  /** 0 once it is no longer wanted, until its node has deleted it. */
  readonly untilMs: number;
  /** Its service is a database server. */
  readonly isServer?: true;
  /** The revision that wrote it, if the restore has left that revision. */
  readonly revision?: number;
  readonly use?: DatabaseUse;
  /** The release that wrote it, if the restore has left that release. */
  readonly release?: number;
};

export type ReplacedDataKey = Pick<ReplacedData, "id" | "volume" | "node">;

export const dropReplacedDataSchema = z.object({
  kind: z.literal("drop_replaced_data"),
  id: z.string(),
  volume: z.string(),
  node: z.string(),
  /** Its node has deleted the files. Otherwise the command asks it to. */
  isDeleted: z.literal(true).optional(),
});

export type DropReplacedData = Readonly<z.infer<typeof dropReplacedDataSchema>>;

type State = {
  readonly restores?: readonly Restore[];
  readonly replacedData?: readonly ReplacedData[];
};

/** What can still be restored, oldest first. */
export function listReplacedData({ replacedData = [] }: State): readonly ReplacedData[] {
  return replacedData.filter(({ untilMs }) => untilMs > 0);
}

export function isSameReplacedData(a: ReplacedDataKey, b: ReplacedDataKey): boolean {
  return a.id === b.id && a.volume === b.volume && a.node === b.node;
}

/** Whether a restore brings this data back. */
export function bringsBack({ undoes, data }: Restore, replaced: ReplacedDataKey): boolean {
  if (undoes !== replaced.id) return false;
  return data.some(
    ({ volume, node, point }) => !point && volume === replaced.volume && node === replaced.node,
  );
}

/** Such data must stay, even if it has expired or its disk is full. */
export function isBeingBroughtBack({ restores = [] }: State, replaced: ReplacedDataKey): boolean {
  return restores.some(
    (restore) => restore.phase !== "downloading" && bringsBack(restore, replaced),
  );
}

/**
 * Whether a volume has too many copies, and this is one of those to go. The oldest stays, because it
 * has the writes from before someone began to try one backup after another.
 */
export function isSurplus(state: State, replaced: ReplacedData): boolean {
  const copies = listReplacedData(state).filter(
    ({ volume, node }) => volume === replaced.volume && node === replaced.node,
  );
  return copies.slice(1, 1 - maxReplacedCopies).includes(replaced);
}
