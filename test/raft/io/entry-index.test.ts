import t from "tap";
import { EntryIndex } from "../../../src/raft/io/entry-index.ts";
import type { RecordPosition } from "../../../src/raft/io/segment-scan.ts";

const entryBytes = 100;
const indexes = [1, 2, 3, 4];

/** Each entry is a small view of a large buffer, as when it comes from the network. */
function cacheEntries(): EntryIndex {
  const entries = new EntryIndex({ maxTailBytes: 2 ** 20 });
  for (const index of indexes) {
    const data = Buffer.alloc(2 ** 16, index).subarray(0, entryBytes);
    const entry = { index, term: 1, kind: "normal", data } as const;
    entries.add(entry, {} as RecordPosition);
    entries.cache(entry);
  }
  return entries;
}

t.test("a cached entry holds no more memory than its own bytes", async (t) => {
  const data = cacheEntries().getCached(2)?.data;
  t.strictSame(data, Buffer.alloc(entryBytes, 2));
  t.equal(data?.buffer.byteLength, entryBytes);
});

t.test("compacted entries leave the cache", async (t) => {
  const entries = cacheEntries();
  entries.dropUpTo(2);
  const cached = indexes.map((index) => entries.getCached(index)?.index);
  t.strictSame(cached, [undefined, undefined, 3, 4]);
});
