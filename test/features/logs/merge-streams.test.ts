import { setImmediate } from "node:timers/promises";
import t from "tap";
import { mergeStreams } from "../../../src/features/logs/merge-streams.ts";

t.test("a reader that leaves closes a source that is paused", async (t) => {
  let isClosed = false;
  const sources = new Map([["a", "a"]]);
  const merged = mergeStreams({
    sources: () => sources,
    changed: undefined,
    async *open() {
      try {
        for (;;) yield Array.from({ length: 100 }, () => "line");
      } finally {
        isClosed = true;
      }
    },
    signal: new AbortController().signal,
  });
  for await (const _line of merged) {
    await setImmediate();
    break;
  }
  await setImmediate();
  t.ok(isClosed);
});
