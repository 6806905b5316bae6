import type { NodeId } from "../lib/index.ts";
import { isNewerRecord, type RecordId } from "./record-table.ts";

/**
 * Issues ids for this node's records, above any id that a peer holds. A peer can hold a higher id
 * than this process has issued if the incarnation was lost with a disk or a member forges one.
 */
export class OwnRecordId {
  #id: RecordId;

  constructor(owner: NodeId, epoch: number) {
    this.#id = { owner, epoch, version: 0 };
  }

  next(): RecordId {
    const { owner, epoch, version } = this.#id;
    const isExhausted = version >= Number.MAX_SAFE_INTEGER;
    this.#id = isExhausted
      ? { owner, epoch: epoch + 1, version: 1 }
      : { owner, epoch, version: version + 1 };
    return this.#id;
  }

  /** Advances to an id that a peer holds. Returns whether it was above every id issued so far. */
  advanceTo({ epoch, version }: RecordId): boolean {
    const held = { owner: this.#id.owner, epoch, version };
    if (!isNewerRecord(held, this.#id)) return false;
    this.#id = held;
    return true;
  }
}
