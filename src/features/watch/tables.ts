import type {
  Attention,
  EventView,
  LiveCluster,
  LiveIntent,
  LiveNode,
  LiveService,
  LiveTask,
  Topic,
} from "../../api/contract/index.ts";
import { sameValue } from "../../model/state/index.ts";

/** The rows of each topic. */
export type Rows = {
  readonly cluster: LiveCluster;
  readonly attention: Attention;
  readonly services: LiveService;
  readonly tasks: LiveTask;
  readonly nodes: LiveNode;
  readonly intents: LiveIntent;
  readonly events: EventView;
};

/** All rows of some topics. A list or a row that is the very same as before costs next to nothing. */
export type Contents = { readonly [Each in Topic]?: readonly Rows[Each][] };

/** A row as it is now, or as it was when it went. */
export type Change = { readonly topic: Topic; readonly row: Rows[Topic]; readonly isGone: boolean };

/** So many changes of rows are kept for readers that are behind, or come back. */
export const maxBacklog = 10_000;

type Table = { list: readonly Rows[Topic][]; rows: Map<string, Rows[Topic]> };

/** The rows that there are, and the last changes to them, which are numbered. */
export class Tables {
  /** Tells its indexes from those of another machine, or of an earlier time. */
  readonly #epoch: string;
  readonly #maxBacklog: number;
  readonly #tables = new Map<Topic, Table>();
  #backlog: Change[] = [];
  /** Of all changes so far. */
  #count = 0;

  constructor(epoch: string, backlog: number = maxBacklog) {
    this.#epoch = epoch;
    this.#maxBacklog = backlog;
  }

  get index(): string {
    return `${this.#epoch}.${this.#count}`;
  }

  /** Returns whether anything has changed. */
  update(contents: Contents): boolean {
    const before = this.#count;
    for (const [topic, list] of Object.entries(contents)) this.#replace(topic as Topic, list);
    // Seldom, as it copies all.
    if (this.#backlog.length > 1.25 * this.#maxBacklog) {
      this.#backlog = this.#backlog.slice(-this.#maxBacklog);
    }
    return this.#count > before;
  }

  /** All that there is, in its order. */
  all(): readonly Change[] {
    return [...this.#tables].flatMap(([topic, { list }]) =>
      list.map((row) => ({ topic, row, isGone: false })),
    );
  }

  /** The last change of each row since an index; undefined where they are not all known. */
  since(index: string): readonly Change[] | undefined {
    const [, epoch, count] = /^(.*)\.(\d{1,15})$/.exec(index) ?? [];
    const missed = this.#count - Number(count);
    if (epoch !== this.#epoch || missed < 0 || missed > this.#maxBacklog) return undefined;
    const changes = this.#backlog.slice(this.#backlog.length - missed);
    return [...new Map(changes.map((each) => [`${each.topic} ${each.row.id}`, each])).values()];
  }

  #replace(topic: Topic, list: readonly Rows[Topic][]): void {
    const table = this.#tables.getOrInsertComputed(topic, () => ({ list: [], rows: new Map() }));
    if (table.list === list) return;
    const { rows, list: before } = table;
    table.list = list;
    // Most are where they were, and need not be looked up.
    for (const row of list.filter((each, i) => each !== before[i])) {
      const known = rows.get(row.id);
      if (known === row) continue;
      rows.set(row.id, row);
      if (!sameValue(known, row)) this.#note({ topic, row, isGone: false });
    }
    if (rows.size === list.length) return;
    const ids = new Set(list.map(({ id }) => id));
    for (const [id, row] of rows) {
      if (ids.has(id)) continue;
      rows.delete(id);
      this.#note({ topic, row, isGone: true });
    }
  }

  #note(change: Change): void {
    this.#backlog.push(change);
    this.#count += 1;
  }
}
