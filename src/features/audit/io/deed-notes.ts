// Records and replicates audited actions that change no cluster state, such as exec sessions.

import { readFileSync } from "node:fs";
import { z } from "zod";
import {
  type Abortable,
  type Controller,
  codeOf,
  filterChanges,
  messageOf,
  type ReadableCell,
  randomName,
  startController,
} from "../../../lib/index.ts";
import { removeFileSync, writeFileAtomicSync } from "../../../lib/io/atomic-file.ts";
import {
  type Asker,
  type Deed,
  type DeedCommand,
  deedCommandSchema,
  rolesRules,
  rulesOf,
} from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { EventJournal } from "../../events/io/event-journal.ts";
import { fitted, recordOfNote } from "../index.ts";

/** Beyond this, the oldest records stay in the local audit log only. */
const maxWaiting = 1_000;
/** Port forwarding opens a stream per connection. Only the first in this window is recorded. */
const forwardingMs = 60_000;
const idLength = 24;
const resyncMs = 3_600_000;
const retryMaxMs = 5_000;

const fileSchema = z.object({ version: z.literal(1), notes: z.array(deedCommandSchema) });

export type DeedNotesOptions = Pick<
  NodeContext,
  "self" | "state" | "submit" | "clock" | "random" | "logger"
> & {
  readonly journal: EventJournal;
  /** Persists the records that are not replicated yet. */
  readonly file: string;
  readonly log: ReadableCell<{ readonly hasQuorum: boolean }>;
};

/**
 * Writes a record to the local audit log at once, and replicates it in the background when there is
 * a quorum and the cluster version supports it.
 */
export class DeedNotes implements AsyncDisposable {
  readonly #options: DeedNotesOptions;
  readonly #controller: Controller;
  #waiting: readonly DeedCommand[];
  #forwardings: readonly { readonly key: string; readonly untilMs: number }[] = [];

  constructor(options: DeedNotesOptions) {
    this.#options = options;
    const { state, log, clock, logger } = options;
    this.#waiting = this.#load();
    this.#controller = startController({
      watch: [filterChanges([log, state], () => this.#waiting.length > 0)],
      reconcile: (pass) => this.#propose(pass),
      resyncMs,
      retryMaxMs,
      failureMessage: "cannot replicate audit records yet",
      failureLevel: "info",
      clock,
      logger,
    });
  }

  note(deed: Deed, by: Asker): void {
    const { self, journal, state, clock, random } = this.#options;
    if (deed.action === "port-forward" && this.#isRepeated(JSON.stringify([deed, by]))) return;
    const id = randomName(random, idLength);
    const note: DeedCommand = { kind: "note_deed", id, deed: fitted(deed), by, nowMs: clock.now() };
    journal.record([recordOfNote(note, { by: self, index: state.get().index })]);
    this.#keep([...this.#waiting, note].slice(-maxWaiting));
    this.#controller.wake();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#controller[Symbol.asyncDispose]();
  }

  #isRepeated(key: string): boolean {
    const nowMs = this.#options.clock.monotonic();
    const recent = this.#forwardings.filter(({ untilMs }) => untilMs > nowMs);
    if (recent.some((each) => each.key === key)) return true;
    this.#forwardings = [...recent, { key, untilMs: nowMs + forwardingMs }].slice(-maxWaiting);
    return false;
  }

  async #propose({ signal }: Abortable): Promise<void> {
    const { state, log, submit } = this.#options;
    if (!log.get().hasQuorum || rulesOf(state.get()) < rolesRules) return;
    const done = new Set<DeedCommand>();
    try {
      for (const note of this.#waiting) {
        // Submitted without a token: the record must be committed even if the token was revoked
        // since.
        await submit(note, { id: note.id, signal });
        done.add(note);
      }
    } finally {
      if (done.size > 0) this.#keep(this.#waiting.filter((note) => !done.has(note)));
    }
  }

  /** If the write fails, the records are kept in memory until the daemon exits. */
  #keep(notes: readonly DeedCommand[]): void {
    const { file, logger } = this.#options;
    this.#waiting = notes;
    try {
      if (notes.length === 0) removeFileSync(file);
      else writeFileAtomicSync(file, JSON.stringify({ version: 1, notes }));
    } catch (error) {
      logger.warn({ file, error: messageOf(error) }, "cannot write pending audit records");
    }
  }

  #load(): readonly DeedCommand[] {
    const { file, logger } = this.#options;
    try {
      return fileSchema.parse(JSON.parse(readFileSync(file, "utf8"))).notes;
    } catch (error) {
      if (codeOf(error) !== "ENOENT")
        logger.warn({ file, error: messageOf(error) }, "cannot read pending audit records");
      return [];
    }
  }
}
