// Holds the current rows of each watch topic, and a numbered backlog of changes.

import type {
  AlertView,
  EventView,
  LiveCluster,
  LiveNode,
  LiveQueuedChange,
  LiveService,
  LiveTask,
  Topic,
} from "../../api/contract/index.ts";
import { sameValue } from "../../model/state/index.ts";

/** The row type of each topic. `attention` holds alerts, and `intents` queued changes. */
export type TopicRows = {
  readonly cluster: LiveCluster;
  readonly attention: AlertView;
  readonly services: LiveService;
  readonly tasks: LiveTask;
  readonly nodes: LiveNode;
  readonly intents: LiveQueuedChange;
  readonly events: EventView;
};

/** All rows of some topics. Lists and rows that keep their identity are not compared again. */
export type TableContents = { readonly [Each in Topic]?: readonly TopicRows[Each][] };

/** A row's current value, or its last value if it was removed. */
export type RowChange = {
  readonly topic: Topic;
  readonly row: TopicRows[Topic];
  readonly isGone: boolean;
};

/** How many row changes are kept for slow or reconnecting subscribers. */
export const maxBacklog = 10_000;

type Table = { list: readonly TopicRows[Topic][]; rows: Map<string, TopicRows[Topic]> };

export class WatchTables {
  /** Distinguishes these indexes from those of another node or an earlier instance. */
  readonly #epoch: string;
  readonly #maxBacklog: number;
  readonly #tables = new Map<Topic, Table>();
  #backlog: RowChange[] = [];
  /** The total number of changes. */
  #count = 0;

  constructor(epoch: string, backlog: number = maxBacklog) {
    this.#epoch = epoch;
    this.#maxBacklog = backlog;
  }

  get index(): string {
    return `${this.#epoch}.${this.#count}`;
  }

  /** Returns whether anything has changed. */
  update(contents: TableContents): boolean {
    const before = this.#count;
    for (const [topic, list] of Object.entries(contents)) this.#replace(topic as Topic, list);
    // Trimmed in batches, since it copies the array.
    if (this.#backlog.length > 1.25 * this.#maxBacklog) {
      this.#backlog = this.#backlog.slice(-this.#maxBacklog);
    }
    return this.#count > before;
  }

  /** Returns every row, in order. */
  all(): readonly RowChange[] {
    return [...this.#tables].flatMap(([topic, { list }]) =>
      list.map((row) => ({ topic, row, isGone: false })),
    );
  }

  /**
   * Returns each row's latest change since an index, or undefined if the backlog does not cover it.
   */
  since(index: string): readonly RowChange[] | undefined {
    const [, epoch, count] = /^(.*)\.(\d{1,15})$/.exec(index) ?? [];
    const missed = this.#count - Number(count);
    if (epoch !== this.#epoch || missed < 0 || missed > this.#maxBacklog) return undefined;
    const changes = this.#backlog.slice(this.#backlog.length - missed);
    return [...new Map(changes.map((each) => [`${each.topic} ${each.row.id}`, each])).values()];
  }

  #replace(topic: Topic, list: readonly TopicRows[Topic][]): void {
    const table = this.#tables.getOrInsertComputed(topic, () => ({ list: [], rows: new Map() }));
    if (table.list === list) return;
    const { rows, list: before } = table;
    table.list = list;
    // Most rows keep their position, and need no lookup.
    for (const row of list.filter((each, i) => each !== before[i])) {
      const known = rows.get(row.id);
      if (known === row) continue;
      rows.set(row.id, row);
      if (!sameValue(known, row)) this.#record({ topic, row, isGone: false });
    }
    if (rows.size === list.length) return;
    const ids = new Set(list.map(({ id }) => id));
    for (const [id, row] of rows) {
      if (ids.has(id)) continue;
      rows.delete(id);
      this.#record({ topic, row, isGone: true });
    }
  }

  #record(change: RowChange): void {
    this.#backlog.push(change);
    this.#count += 1;
  }
}
