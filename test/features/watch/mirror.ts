import type { WatchDocument } from "../../../src/api/contract/index.ts";

const listTopics = ["attention", "services", "tasks", "nodes", "intents", "events"] as const;
type ListTopic = (typeof listTopics)[number];
type Row<Topic extends ListTopic> = NonNullable<WatchDocument[Topic]>["put"][number];

/** A minimal watch client, which applies documents to its rows. */
export class Mirror {
  index: string | undefined;
  #cluster: WatchDocument["cluster"];
  readonly #rows = new Map<ListTopic, Map<string, { readonly id: string }>>();

  apply(document: WatchDocument): this {
    if (document.kind === "snapshot") this.#rows.clear();
    this.index = document.index;
    this.#cluster = document.cluster ?? this.#cluster;
    for (const topic of listTopics) {
      const rows = this.#rows.getOrInsert(topic, new Map());
      for (const id of document[topic]?.gone ?? []) rows.delete(id);
      for (const row of document[topic]?.put ?? []) rows.set(row.id, row);
    }
    return this;
  }

  /** Sorted by id. */
  rows<Topic extends ListTopic>(topic: Topic): readonly Row<Topic>[] {
    const rows = [...(this.#rows.get(topic)?.values() ?? [])];
    return rows.sort((a, b) => (a.id < b.id ? -1 : 1)) as Row<Topic>[];
  }

  get all(): object {
    const topics = listTopics.map((topic) => [topic, this.rows(topic)]);
    return { cluster: this.#cluster, ...Object.fromEntries(topics) };
  }
}
