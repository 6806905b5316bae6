import { crc32 } from "node:zlib";
import type { ClusterEvent } from "../event.ts";
import { parseEvent, parseLegacyEvent } from "../event-codec.ts";
import type { JournalFile, JournalGap } from "../journal-limits.ts";

/** One line of an event journal file. */
export type JournalRecord =
  | { readonly kind: "event"; readonly event: ClusterEvent }
  /** Starts a file and summarizes the earlier ones, so that startup need not read them. */
  | { readonly kind: "summary"; readonly summary: JournalSummary }
  /** All committed events up to this Raft index were recorded. */
  | { readonly kind: "mark"; readonly index: number }
  | { readonly kind: "gap"; readonly gap: JournalGap }
  /** Everything available for this gap has been fetched. */
  | { readonly kind: "closed"; readonly gap: JournalGap };

export type JournalSummary = {
  readonly files: readonly JournalFile[];
  readonly head: number;
  readonly lastIndex: number;
  readonly gaps: readonly JournalGap[];
};

/** Encodes `CHECKSUM JSON`, so that each torn or corrupt line can be detected on its own. */
export function encodeLine(record: JournalRecord): string {
  const text = JSON.stringify(record.kind === "event" ? { ...record, hasCodes: true } : record);
  return `${crc32(text).toString(16).padStart(8, "0")} ${text}\n`;
}

/** Returns undefined for a corrupt line, or a record kind of a newer daemon. */
export function decodeLine(line: string): JournalRecord | undefined {
  const text = line.slice(9);
  if (line[8] !== " " || crc32(text) !== Number.parseInt(line.slice(0, 8), 16)) return undefined;
  const value: unknown = JSON.parse(text);
  if (typeof value !== "object" || value === null || !("kind" in value)) return undefined;
  if (value.kind === "event" && "event" in value) {
    // Without the mark, an event that has no `failure` may still quote one.
    const event = "hasCodes" in value ? parseEvent(value.event) : parseLegacyEvent(value.event);
    return event === undefined ? undefined : { kind: "event", event };
  }
  // The checksum shows that a daemon wrote the record, so its fields are not validated.
  const isKnown = ["mark", "gap", "closed", "summary"].includes(String(value.kind));
  return isKnown ? (value as JournalRecord) : undefined;
}
