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

/** Of more, the oldest stay in this machine's audit alone. */
const maxWaiting = 1_000;
/** A forwarded port has a console for each connection: of so long, the first stands for all. */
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
  /** Keeps what the others do not have yet. */
  readonly file: string;
  readonly log: ReadableCell<{ readonly hasQuorum: boolean }>;
};

/**
 * Notes what was done beside the log: in this machine's audit at once, and in everybody's by an
 * entry of the log, as soon as there is a quorum that knows such entries. Nobody waits for that.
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
      failureMessage: "notes for the audit wait on",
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
        // On nobody's authority: what was done stays done, whatever has become of the token.
        await submit(note, { id: note.id, signal });
        done.add(note);
      }
    } finally {
      if (done.size > 0) this.#keep(this.#waiting.filter((note) => !done.has(note)));
    }
  }

  /** Where it cannot be written they are known for as long as this daemon runs. */
  #keep(notes: readonly DeedCommand[]): void {
    const { file, logger } = this.#options;
    this.#waiting = notes;
    try {
      if (notes.length === 0) removeFileSync(file);
      else writeFileAtomicSync(file, JSON.stringify({ version: 1, notes }));
    } catch (error) {
      logger.warn({ file, error: messageOf(error) }, "notes for the audit cannot be written");
    }
  }

  #load(): readonly DeedCommand[] {
    const { file, logger } = this.#options;
    try {
      return fileSchema.parse(JSON.parse(readFileSync(file, "utf8"))).notes;
    } catch (error) {
      if (codeOf(error) !== "ENOENT")
        logger.warn({ file, error: messageOf(error) }, "notes for the audit cannot be read");
      return [];
    }
  }
}
