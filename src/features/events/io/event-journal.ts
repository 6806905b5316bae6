// The append-only, rotating journal in which a node stores events and audit records.

import { rm } from "node:fs/promises";
import { Cell, codeOf, messageOf, type ReadableCell } from "../../../lib/index.ts";
import { syncDirectory } from "../../../lib/io/atomic-file.ts";
import { type OpenFile, openFile } from "../../../lib/io/open-file.ts";
import { type ClusterEvent, clusterObject, createEvent, type EventDraft } from "../event.ts";
import {
  defaultJournalLimits,
  filesToDrop,
  type JournalFile,
  type JournalGap,
  type JournalLimits,
} from "../journal-limits.ts";
import { journalFilePath, readRecords } from "./journal-files.ts";
import { encodeLine, type JournalRecord } from "./journal-line.ts";
import { countEvent, loadJournal } from "./journal-load.ts";
import type { EventJournalOptions } from "./journal-options.ts";

/** A line in the write queue. `atMs` is set for events. */
type QueuedLine = { readonly line: string; readonly atMs?: number };

/** Opens the journal in a directory, truncating a line that a crash left incomplete. */
export async function openEventJournal(options: EventJournalOptions): Promise<EventJournal> {
  const journal = new EventJournal(options);
  await journal.open();
  return journal;
}

/**
 * Stores committed events, which every node has, and the events that this node observed. A disk
 * error is logged and does not stop the daemon; recent events remain in memory.
 */
export class EventJournal implements AsyncDisposable {
  readonly #options: EventJournalOptions;
  readonly #limits: JournalLimits;
  readonly #head = new Cell(0);
  readonly #position = new Cell(0);
  #files: JournalFile[] = [];
  #handle: OpenFile | undefined;
  #recent: ClusterEvent[] = [];
  #gaps: JournalGap[] = [];
  #lastIndex = 0;
  #headAtOpen = 0;
  #queue: QueuedLine[] = [];
  #queuedBytes = 0;
  #lost = 0;
  #writing: Promise<void> | undefined;
  #isDisposed = false;

  constructor(options: EventJournalOptions) {
    this.#options = options;
    this.#limits = options.limits ?? defaultJournalLimits;
  }

  /** The Raft index up to which events have been recorded. */
  get lastIndex(): number {
    return this.#lastIndex;
  }

  /** The sequence number of this node's latest observed event. */
  get head(): ReadableCell<number> {
    return this.#head;
  }

  /** The number of events added since the journal was opened. */
  get position(): ReadableCell<number> {
    return this.#position;
  }

  get gaps(): readonly JournalGap[] {
    return this.#gaps;
  }

  /** Whether an event of that time would be deleted at once, as when a new node replays the log. */
  isExpired(timeMs: number): boolean {
    return timeMs < this.#options.expiryClock.now() - this.#limits.retentionMs;
  }

  async open(): Promise<void> {
    const { directory, logger } = this.#options;
    const { files, head, lastIndex, gaps } = await loadJournal(directory, logger);
    this.#files = [...files];
    this.#head.set(head);
    this.#headAtOpen = head;
    this.#lastIndex = lastIndex;
    this.#gaps = gaps.slice(-this.#limits.maxGaps);
    await this.#dropOld();
  }

  /** Appends committed events. Pass all events of an entry together, in log order. */
  record(events: readonly ClusterEvent[]): void {
    for (const event of events) this.#add(event);
  }

  /** Appends events that this node observed. `index` is its applied Raft index. */
  observe(drafts: readonly EventDraft[], { index }: { readonly index: number }): void {
    if (drafts.length === 0) return;
    const { self, clock } = this.#options;
    const timeMs = clock.now();
    let sequence = this.#head.get();
    for (const draft of drafts) {
      // Based on the clock, so that numbers are not reused after a crash loses the latest events.
      sequence = Math.max(sequence + 1, timeMs);
      this.#add(createEvent(draft, { by: self, sequence, index, timeMs }));
    }
    this.#head.set(sequence);
  }

  /** Records that all events up to this Raft index are stored. */
  mark(index: number): void {
    if (index <= this.#lastIndex) return;
    this.#lastIndex = index;
    this.#write({ kind: "mark", index });
  }

  /** Records a gap after a snapshot moved the state to `index`. Its events must come from peers. */
  skipTo(index: number): void {
    if (index <= this.#lastIndex) return;
    const gap = { from: this.#lastIndex + 1, to: index, atMs: this.#options.clock.now() };
    this.#gaps = [...this.#gaps, gap].slice(-this.#limits.maxGaps);
    this.#write({ kind: "gap", gap });
    this.mark(index);
  }

  /** Records that no more events can be fetched for a gap. */
  closeGap(gap: JournalGap): void {
    this.#gaps = this.#gaps.filter((each) => each !== gap);
    this.#write({ kind: "closed", gap });
  }

  /** Returns the events added after a position, or undefined if some have left the cache. */
  after(position: number): readonly ClusterEvent[] | undefined {
    const count = this.#position.get() - position;
    if (count <= 0) return [];
    return count > this.#recent.length ? undefined : this.#recent.slice(-count);
  }

  /** Returns the observed events after a sequence number, or undefined if some are not cached. */
  observedAfter(sequence: number): readonly ClusterEvent[] | undefined {
    if (sequence >= this.#head.get()) return [];
    const own = this.#recent.filter(({ by }) => by !== "log");
    const reachesBack = (own[0]?.sequence ?? sequence + 1) <= sequence;
    // The cache has evicted nothing, and no event from before the journal was opened is requested.
    const isComplete = this.#recent.length === this.#position.get() && sequence >= this.#headAtOpen;
    if (!reachesBack && !isComplete) return undefined;
    return own.filter((event) => event.sequence > sequence);
  }

  /**
   * Yields the events since `sinceMs`, newest file first. Before each older file, `isEnough` is
   * called with the time of the newest unread event, and can end the read.
   */
  async *read(
    sinceMs: number,
    options: {
      readonly isEnough?: (newestLeftMs: number) => boolean;
      readonly signal: AbortSignal;
    },
  ): AsyncIterable<ClusterEvent> {
    const { isEnough, signal } = options;
    await this.flushed();
    const files = this.#files.toReversed();
    for (const [position, file] of files.entries()) {
      if (file.newestMs < sinceMs) continue;
      const newestLeftMs = Math.max(...files.slice(position).map(({ newestMs }) => newestMs));
      if (position > 0 && isEnough?.(newestLeftMs)) return;
      for await (const records of this.#records(file.number)) {
        signal.throwIfAborted();
        for (const record of records) {
          if (record?.kind === "event" && record.event.timeMs >= sinceMs) yield record.event;
        }
      }
    }
  }

  /** Resolves when all queued writes have finished or failed. */
  async flushed(): Promise<void> {
    while (this.#writing !== undefined) await this.#writing;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isDisposed = true;
    await this.flushed();
    await this.#closeFile();
  }

  async #closeFile(): Promise<void> {
    const handle = this.#handle;
    this.#handle = undefined;
    await handle?.close();
  }

  #add(event: ClusterEvent): void {
    if (event.by === "log") this.#lastIndex = Math.max(this.#lastIndex, event.index);
    this.#write({ kind: "event", event });
    this.#recent.push(event);
    // Trimmed in batches, to avoid copying the array for every event.
    const { recentEvents } = this.#limits;
    if (this.#recent.length > 2 * recentEvents) this.#recent = this.#recent.slice(-recentEvents);
    this.#position.set(this.#position.get() + 1);
  }

  #write(record: JournalRecord): void {
    const line = encodeLine(record);
    if (this.#queuedBytes + line.length > this.#limits.maxQueuedBytes) {
      this.#lost += 1;
      return;
    }
    this.#queue.push(record.kind === "event" ? { line, atMs: record.event.timeMs } : { line });
    this.#queuedBytes += line.length;
    this.#writing ??= this.#drain().finally(() => {
      this.#writing = undefined;
    });
  }

  /** Writes the queue in batches. Never rejects. */
  async #drain(): Promise<void> {
    while (this.#queue.length > 0) {
      const batch = this.#queue.splice(0);
      this.#queuedBytes = 0;
      try {
        await this.#append(batch);
        // An event may still arrive during shutdown, and nothing else would close its file.
        if (this.#isDisposed) await this.#closeFile();
      } catch (error) {
        this.#lost += batch.length;
        this.#options.logger.warn(
          { error: messageOf(error) },
          "cannot write events; check the disk of the data directory",
        );
        await this.#closeFile().catch(() => undefined);
        return;
      }
      // Reported only when the queue is empty, so that the report is not dropped too.
      if (this.#lost > 0 && this.#queue.length === 0) this.#reportLoss();
    }
  }

  async #append(batch: readonly QueuedLine[]): Promise<void> {
    const file = this.#current();
    const { isDurable, directory } = this.#options;
    if (this.#handle === undefined) {
      this.#handle = await openFile(this.#pathOf(file.number), "a", 0o600);
      if (isDurable) await syncDirectory(directory);
    }
    const text = batch.map(({ line }) => line).join("");
    await this.#handle.appendFile(text);
    file.bytes += Buffer.byteLength(text);
    for (const { atMs } of batch) if (atMs !== undefined) countEvent(file, atMs);
    if (isDurable && batch.some(({ atMs }) => atMs !== undefined)) await this.#handle.sync();
    if (file.bytes >= this.#limits.fileBytes) await this.#rotate(file.number + 1);
  }

  #reportLoss(): void {
    const message = `${this.#lost} events could not be written and were dropped. Check the disk of the node's data directory.`;
    this.#lost = 0;
    this.observe([{ reason: "EventsLost", object: clusterObject, message }], {
      index: this.#lastIndex,
    });
  }

  #current(): JournalFile {
    const last = this.#files.at(-1);
    if (last !== undefined) return last;
    const first: JournalFile = { number: 1, bytes: 0, events: 0, newestMs: 0 };
    this.#files.push(first);
    return first;
  }

  async #rotate(number: number): Promise<void> {
    await this.#closeFile();
    this.#files.push({ number, bytes: 0, events: 0, newestMs: 0 });
    await this.#dropOld();
    const files = this.#files.slice(0, -1);
    const [head, lastIndex, gaps] = [this.#head.get(), this.#lastIndex, this.#gaps];
    this.#write({ kind: "summary", summary: { files, head, lastIndex, gaps } });
  }

  async #dropOld(): Promise<void> {
    const now = this.#options.expiryClock.now();
    this.#gaps = this.#gaps.filter(({ atMs }) => atMs >= now - this.#limits.retentionMs);
    const dropped = filesToDrop(this.#files, this.#limits, now);
    this.#files = this.#files.filter((file) => !dropped.includes(file));
    for (const { number } of dropped) await rm(this.#pathOf(number), { force: true });
  }

  /** Reads a file's records. Yields none if it was deleted or is unreadable. */
  async *#records(number: number): ReturnType<typeof readRecords> {
    try {
      yield* readRecords(this.#pathOf(number));
    } catch (error) {
      if (codeOf(error) === "ENOENT") return;
      this.#options.logger.warn(
        { error: messageOf(error) },
        "cannot read events; check the disk of the data directory",
      );
    }
  }

  #pathOf(number: number): string {
    return journalFilePath(this.#options.directory, number);
  }
}
