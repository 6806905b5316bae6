import { type ClusterEvent, type EventSelection, isSelected } from "../events/index.ts";

/** `reasons` are actions here. Empty lists select all. */
export type AuditSelection = EventSelection & {
  /** Ids or names of tokens, addresses of clients, or `local`. */
  readonly askers: readonly string[];
};

export function isSelectedRecord(record: ClusterEvent, selection: AuditSelection): boolean {
  if (!isSelected(record, selection)) return false;
  const { tokenId = "local", tokenName, from } = record.asker ?? {};
  const { askers } = selection;
  return askers.length === 0 || askers.some((each) => [tokenId, tokenName, from].includes(each));
}
