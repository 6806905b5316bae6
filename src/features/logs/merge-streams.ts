// Merges a changing set of async streams, with backpressure.

import type { ReadableCell } from "../../lib/index.ts";

type MergeOptions<Source, Item> = {
  /** Returns the current sources by a stable key, in a new map if they differ. Each is opened once. */
  readonly sources: () => ReadonlyMap<string, Source>;
  /** If set, `sources` is read again on each change, and the merge runs until it is aborted. */
  readonly changed: ReadableCell<unknown> | undefined;
  /** Yields the items in batches. */
  readonly open: (source: Source) => AsyncIterable<readonly Item[]>;
  readonly signal: AbortSignal;
};

/** The sources pause when this many items are buffered. */
const maxBuffered = 256;

/** Yields the items of all sources in arrival order. */
export async function* mergeStreams<Source, Item>(
  options: MergeOptions<Source, Item>,
): AsyncIterable<Item> {
  const { sources, changed, open, signal } = options;
  const buffer: Item[] = [];
  const opened = new Set<string>();
  let lastSources: ReadonlyMap<string, Source> | undefined;
  let running = 0;
  let hasLeft = false;
  const isOver = () => hasLeft || signal.aborted;
  let readable = Promise.withResolvers<void>();
  let writable = Promise.withResolvers<void>();
  const wakeReader = () => readable.resolve();
  const wakeAll = () => {
    readable.resolve();
    writable.resolve();
  };

  async function pump(source: Source): Promise<void> {
    try {
      for await (const items of open(source)) {
        while (buffer.length >= maxBuffered && !isOver()) await writable.promise;
        if (isOver()) return;
        buffer.push(...items);
        readable.resolve();
      }
    } finally {
      running -= 1;
      readable.resolve();
    }
  }

  function openNewSources(): void {
    const current = sources();
    // This runs after every batch, and there may be thousands of sources.
    if (current === lastSources) return;
    lastSources = current;
    for (const [name, source] of current) {
      if (opened.has(name)) continue;
      opened.add(name);
      running += 1;
      pump(source).catch(wakeReader);
    }
  }

  const stop = changed?.subscribe(wakeReader);
  signal.addEventListener("abort", wakeAll, { once: true });
  try {
    while (!signal.aborted) {
      readable = Promise.withResolvers<void>();
      openNewSources();
      for (const item of buffer.splice(0)) yield item;
      writable.resolve();
      writable = Promise.withResolvers<void>();
      if (buffer.length > 0) continue;
      if (running === 0 && changed === undefined) return;
      await readable.promise;
    }
  } finally {
    // A source that stayed paused would never close its file.
    hasLeft = true;
    wakeAll();
    stop?.();
    signal.removeEventListener("abort", wakeAll);
  }
}
