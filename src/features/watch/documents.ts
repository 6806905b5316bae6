import type { WatchDocument } from "../../api/contract/index.ts";
import { isShown, type Reader } from "./reader.ts";
import type { Change } from "./tables.ts";

type Parts = Omit<WatchDocument, "kind" | "index" | "time">;

/**
 * Groups by topic the changes that a subscriber may see. A snapshot also includes the empty topics.
 */
export function partsFor(
  reader: Reader,
  changes: readonly Change[],
  { isSnapshot }: { readonly isSnapshot: boolean },
): Parts {
  const shown = Map.groupBy(
    changes.filter(({ topic, row }) => isShown(reader, topic, row)),
    ({ topic }) => topic,
  );
  const parts = [...(isSnapshot ? reader.topics : shown.keys())].map((topic) => {
    const own = shown.get(topic) ?? [];
    const put = own.flatMap(({ row, isGone }) => (isGone ? [] : [row]));
    const gone = own.flatMap(({ row, isGone }) => (isGone ? [row.id] : []));
    return [topic, topic === "cluster" ? put[0] : { put, gone }];
  });
  return Object.fromEntries(parts);
}
