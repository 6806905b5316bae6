import type { WatchDocument } from "../../api/contract/index.ts";
import { isRowVisible, type WatchSubscriber } from "./subscriber.ts";
import type { RowChange } from "./tables.ts";

type TopicChanges = Omit<WatchDocument, "kind" | "index" | "time">;

/**
 * Groups by topic the changes that a subscriber may see. A snapshot also includes the empty topics.
 */
export function groupVisibleChanges(
  subscriber: WatchSubscriber,
  changes: readonly RowChange[],
  { isSnapshot }: { readonly isSnapshot: boolean },
): TopicChanges {
  const visible = Map.groupBy(
    changes.filter(({ topic, row }) => isRowVisible(subscriber, topic, row)),
    ({ topic }) => topic,
  );
  const parts = [...(isSnapshot ? subscriber.topics : visible.keys())].map((topic) => {
    const own = visible.get(topic) ?? [];
    const put = own.flatMap(({ row, isGone }) => (isGone ? [] : [row]));
    const gone = own.flatMap(({ row, isGone }) => (isGone ? [row.id] : []));
    return [topic, topic === "cluster" ? put[0] : { put, gone }];
  });
  return Object.fromEntries(parts);
}
