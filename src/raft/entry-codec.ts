// Wire encoding and validation of Raft log entries.

import { decodeConfiguration } from "./configuration.ts";
import { type Entry, type EntryId, maxLogNumber } from "./log-storage.ts";
import { malformedMessageError } from "./raft-error.ts";

const maxEntries = 65_536;
const kinds: readonly unknown[] = ["normal", "configuration", "empty"] satisfies Entry["kind"][];

export function entryToWire({ kind, index, term, data }: Entry): readonly unknown[] {
  return [kind, index, term, data];
}

/**
 * Parses the entries of a frame, which may hold tens of thousands. Stops at the first invalid one,
 * because describing every error would cost more than parsing a valid frame.
 * @throws RaftError `malformed_message`
 */
export function parseEntries(value: unknown): readonly Entry[] {
  if (!Array.isArray(value) || value.length > maxEntries) {
    throw malformedMessageError(`Expected a list of at most ${maxEntries} entries from the peer.`);
  }
  return value.map(parseEntry);
}

function parseEntry(value: unknown): Entry {
  if (Array.isArray(value) && value.length === 4) {
    const [kind, index, term, data]: readonly unknown[] = value;
    if (isKind(kind) && isLogNumber(index) && isLogNumber(term) && data instanceof Uint8Array) {
      return { kind, index, term, data };
    }
  }
  throw malformedMessageError("A peer sent a malformed entry.");
}

/** Checks that entries are contiguous and their configurations decode, as the log assumes. */
export function assertEntriesContiguous(
  previous: EntryId,
  entries: readonly Entry[],
  { maxTerm }: { readonly maxTerm: number },
): void {
  let { index, term } = previous;
  for (const entry of entries) {
    if (entry.index !== index + 1 || entry.term < term || entry.term > maxTerm) {
      throw malformedMessageError(`Entry ${entry.index} does not follow ${index}.`);
    }
    if (entry.kind === "configuration") decodeConfiguration(entry.data);
    ({ index, term } = entry);
  }
}

function isKind(value: unknown): value is Entry["kind"] {
  return kinds.includes(value);
}

function isLogNumber(value: unknown): value is number {
  return Number.isInteger(value) && Number(value) >= 0 && Number(value) <= maxLogNumber;
}
