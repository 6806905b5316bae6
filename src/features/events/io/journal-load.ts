import { stat } from "node:fs/promises";
import type { Logger } from "../../../lib/index.ts";
import { createDirectorySync } from "../../../lib/io/atomic-file.ts";
import type { JournalFile, JournalGap } from "../journal-limits.ts";
import {
  journalFilePath,
  listJournalFiles,
  readRecords,
  truncateTornTail,
} from "./journal-files.ts";
import type { JournalRecord, JournalSummary } from "./journal-line.ts";

/** Restores a journal's file list, counters and gaps from disk. */
export async function loadJournal(directory: string, logger: Logger): Promise<JournalSummary> {
  createDirectorySync(directory);
  const numbers = await listJournalFiles(directory);
  const last = numbers.at(-1);
  // Truncate first, so that an unfinished write is not counted.
  if (last !== undefined) await truncateTornTail(journalFilePath(directory, last));
  const builder = new SummaryBuilder();
  let files: readonly JournalFile[] = [];
  // Read backwards to the newest file that has a summary.
  for (const number of numbers.toReversed()) {
    const path = journalFilePath(directory, number);
    const { size: bytes } = await stat(path);
    const file: JournalFile = { number, bytes, events: 0, newestMs: 0 };
    files = [file, ...files];
    let damaged = 0;
    let summary: JournalSummary | undefined;
    for await (const records of readRecords(path)) {
      for (const record of records) {
        if (record === undefined) damaged += 1;
        else builder.add(record);
        if (record?.kind === "event") countEvent(file, record.event.timeMs);
        if (record?.kind === "summary") summary = record.summary;
      }
    }
    if (damaged > 0)
      logger.warn(
        { path, damaged },
        "skipped corrupt events, which stay missing from this node's history; if this recurs without a crash, check the disk",
      );
    if (summary === undefined) continue;
    files = [...summary.files.filter((each) => numbers.includes(each.number)), ...files];
    break;
  }
  const { head, lastIndex, closed } = builder;
  const gaps = builder.gaps.filter(({ from }) => !closed.has(from));
  return { files, head, lastIndex, gaps: gaps.toSorted((a, b) => a.from - b.from) };
}

/** Updates a file's statistics for one event. */
export function countEvent(file: JournalFile, atMs: number): void {
  file.events += 1;
  file.newestMs = Math.max(file.newestMs, atMs);
}

/** Accumulates the journal's state from records in any order. */
class SummaryBuilder {
  head = 0;
  lastIndex = 0;
  readonly gaps: JournalGap[] = [];
  /** The first index of each closed gap. */
  readonly closed = new Set<number>();

  add(record: JournalRecord): void {
    switch (record.kind) {
      case "event": {
        const { by, index, sequence } = record.event;
        if (by === "log") this.#noteIndex(index);
        else this.#noteHead(sequence);
        break;
      }
      case "mark":
        this.#noteIndex(record.index);
        break;
      case "gap":
        this.#noteGap(record.gap);
        break;
      case "closed":
        this.closed.add(record.gap.from);
        break;
      case "summary": {
        const { head, lastIndex, gaps } = record.summary;
        this.#noteIndex(lastIndex);
        this.#noteHead(head);
        for (const gap of gaps) this.#noteGap(gap);
        break;
      }
    }
  }

  #noteIndex(index: number): void {
    this.lastIndex = Math.max(this.lastIndex, index);
  }

  #noteHead(sequence: number): void {
    this.head = Math.max(this.head, sequence);
  }

  #noteGap(gap: JournalGap): void {
    const isKnown = this.gaps.some(({ from, to }) => from === gap.from && to === gap.to);
    if (!isKnown) this.gaps.push(gap);
  }
}
