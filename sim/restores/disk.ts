// The volumes of one node, and the files that restores keep beside them. Follows `kept-files.ts`.

import type { ReplacedDataKey } from "../../src/model/state/backups/replaced-data.ts";
import type { Restore, RestoredData } from "../../src/model/state/backups/restore-record.ts";

/** The content of a volume. It keeps its identity while services write to it. */
export type Files = { schema: number };

export class Disk {
  readonly #live = new Map<string, Files>();
  readonly #kept = new Map<string, Files>();

  liveOf(volume: string): Files {
    return this.#live.getOrInsert(volume, { schema: 0 });
  }

  keptOf({ id, volume }: Pick<ReplacedDataKey, "id" | "volume">): Files | undefined {
    return this.#kept.get(`${id} ${volume}`);
  }

  discard({ id, volume }: Pick<ReplacedDataKey, "id" | "volume">): void {
    this.#kept.delete(`${id} ${volume}`);
  }

  /** Returns false if an undo does not find its files. */
  replace({ id, undoes }: Restore, { volume }: RestoredData, backup: Files): boolean {
    const source = undoes === undefined ? { ...backup } : this.keptOf({ id: undoes, volume });
    if (source === undefined) return this.keptOf({ id, volume }) !== undefined;
    this.#keep(id, volume);
    this.#live.set(volume, source);
    if (undoes !== undefined) this.discard({ id: undoes, volume });
    return true;
  }

  revert({ id, undoes }: Restore, { volume }: RestoredData): void {
    const kept = this.keptOf({ id, volume });
    if (kept === undefined) return;
    if (undoes !== undefined) this.#keep(undoes, volume);
    this.#live.set(volume, kept);
  }

  #keep(id: string, volume: string): void {
    this.#kept.getOrInsert(`${id} ${volume}`, this.liveOf(volume));
  }
}
