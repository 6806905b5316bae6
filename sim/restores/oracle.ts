// Follows the data that restores replace, and checks that none of it is lost before its time.

import { listReplacedData } from "../../src/model/state/backups/replaced-data.ts";
import { findRestoreOfData, listBegunRestores } from "../../src/model/state/backups/restores.ts";
import type { ClusterState } from "../../src/model/state/index.ts";
import type { Disk, Files } from "./disk.ts";
import { databaseVolume, keepMs } from "./plans.ts";

const volumes = [databaseVolume, "shop_uploads"];

export function check(condition: boolean, violation: string): void {
  if (!condition) throw new Error(violation);
}

export class Oracle {
  readonly #disk: Disk;
  /** What the volumes had when the present restore began. */
  #before = new Map<string, Files>();
  /** The data that restores have replaced, and the time until which it must be in reach. */
  readonly #owed = new Map<Files, number>();

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** The files may go early, since their volume has too many copies. */
  release(files: Files): void {
    this.#owed.delete(files);
  }

  /** Whatever a restore has replaced is either back, or another restore can bring it back. */
  checkReplacedData(state: ClusterState, nowMs: number): void {
    if (listBegunRestores(state).length > 0) {
      if (this.#before.size === 0)
        this.#before = new Map(volumes.map((volume) => [volume, this.#disk.liveOf(volume)]));
      return;
    }
    for (const files of this.#before.values()) this.#owed.set(files, nowMs + keepMs);
    this.#before.clear();
    const live = volumes.map((volume) => this.#disk.liveOf(volume));
    const kept = listReplacedData(state).map((replaced) => this.#disk.keptOf(replaced));
    for (const [files, untilMs] of this.#owed) {
      const isInReach = [...live, ...kept].includes(files);
      check(untilMs <= nowMs || isInReach, "kept: replaced data is lost before its time");
    }
    check(!kept.includes(undefined), "kept: the state offers replaced data that is gone");
  }

  /** Takes a backup of each volume that no restore holds back. */
  checkBackups(state: ClusterState): void {
    for (const volume of volumes.filter((name) => !findRestoreOfData(state, name))) {
      const before = this.#before.get(volume);
      const isRestored = before !== undefined && before !== this.#disk.liveOf(volume);
      check(!isRestored, `backups: ${volume} is backed up before its restore has ended`);
    }
  }
}
