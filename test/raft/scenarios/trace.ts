import { decodeConfiguration } from "../../../src/raft/configuration.ts";
import type { Configuration, Entry, EntryId, HardState } from "../../../src/raft/index.ts";
import type { Message } from "../../../src/raft/message.ts";
import type { Persist } from "../../../src/raft/ready.ts";

/** Compact, deterministic formatting of Raft values for scenario traces. */

const longestText = 16;

export function formatId({ index, term }: EntryId): string {
  return `${index}@${term}`;
}

/** `1,2,3`, with `|1,2` for the outgoing half, `+4` for learners and `>2` for future learners. */
export function formatConfiguration({
  voters,
  votersOutgoing,
  learners,
  learnersNext,
}: Configuration): string {
  const outgoing = votersOutgoing.length === 0 ? "" : `|${votersOutgoing.join(",")}`;
  const added = learners.length === 0 ? "" : ` +${learners.join(",")}`;
  const demoted = learnersNext.length === 0 ? "" : ` >${learnersNext.join(",")}`;
  return `{${voters.join(",")}${outgoing}${added}${demoted}}`;
}

export function formatEntry(entry: Entry): string {
  if (entry.kind === "empty") return `${formatId(entry)} empty`;
  if (entry.kind === "configuration") {
    return `${formatId(entry)} ${formatConfiguration(decodeConfiguration(entry.data))}`;
  }
  const text = Buffer.from(entry.data).toString();
  const isLong = text.length > longestText;
  const shown = isLong ? `${text.slice(0, 1)}...(${text.length} bytes)` : text;
  return `${formatId(entry)} ${shown}`;
}

export function formatEntries(entries: readonly Entry[]): string {
  return `[${entries.map(formatEntry).join(", ")}]`;
}

export function formatMessage(message: Message): string {
  return `${message.kind} term=${message.term} ${formatBody(message)}`.trimEnd();
}

function formatBody(message: Message): string {
  switch (message.kind) {
    case "pre_vote_request":
      return `last=${formatId(message.lastEntry)}`;
    case "vote_request":
      return `last=${formatId(message.lastEntry)}${message.isTransfer ? " transfer" : ""}`;
    case "pre_vote_response":
    case "vote_response":
      return message.isGranted ? "granted" : "refused";
    case "append_request": {
      const { previous, entries, commitIndex } = message;
      return `after=${formatId(previous)} ${formatEntries(entries)} commit=${commitIndex}`;
    }
    case "append_accepted":
      return `match=${message.matchIndex}`;
    case "append_rejected":
      return `rejected=${message.rejectedIndex} hint=${formatId(message.hint)}`;
    case "heartbeat":
      return `commit=${message.commitIndex}${formatContext(message.readContext)}`;
    case "heartbeat_response":
      return formatContext(message.readContext).trimStart();
    case "snapshot_request":
      return `at=${formatId(message.meta)} ${formatConfiguration(message.meta.configuration)}`;
    case "timeout_now":
      return "";
    default:
      return message satisfies never;
  }
}

function formatContext(context: number): string {
  return context === 0 ? "" : ` read=${context}`;
}

export function formatPersist({ snapshot, hardState, entries }: Persist): string {
  const parts: string[] = [];
  if (snapshot !== undefined) parts.push(`snapshot=${formatId(snapshot.meta)}`);
  if (hardState !== undefined) parts.push(formatHardState(hardState));
  if (entries.length > 0) parts.push(formatEntries(entries));
  return parts.join(" ");
}

function formatHardState({ term, vote, commitIndex }: HardState): string {
  return `term=${term} vote=${vote ?? "-"} commit=${commitIndex}`;
}
