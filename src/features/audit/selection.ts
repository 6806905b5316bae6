import { type ClusterEvent, type EventSelection, isSelected } from "../events/index.ts";

/** A filter for audit records. `reasons` holds actions. An empty list matches everything. */
export type AuditSelection = EventSelection & {
  /** Token ids or names, client addresses, or `local`. */
  readonly askers: readonly string[];
};

export function isSelectedRecord(record: ClusterEvent, selection: AuditSelection): boolean {
  if (!isSelected(record, selection)) return false;
  const { tokenId = "local", tokenName, from } = record.asker ?? {};
  const { askers } = selection;
  return askers.length === 0 || askers.some((each) => [tokenId, tokenName, from].includes(each));
}
