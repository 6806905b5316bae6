// Cells are observable values. Modules use them to share state, instead of event emitters.

import { type Abortable, onAbort } from "./async.ts";

/** The read-only view of a {@link Cell}. */
export interface ReadableCell<T> {
  get(): T;
  /**
   * Calls `listener` after every change but the quiet ones, and returns a function that
   * unsubscribes. The listener reads the value with `get()`, so a slow reader skips values but
   * never misses the latest.
   */
  subscribe(listener: () => void, options?: SubscribeOptions): () => void;
}

type SubscribeOptions = { readonly includesQuiet: boolean };

/**
 * Holds a current value, not a stream of events. Setting the identical value notifies no listener.
 */
export class Cell<T> implements ReadableCell<T> {
  #value: T;
  readonly #listeners = new Set<() => void>();
  readonly #quietListeners = new Set<() => void>();

  constructor(value: T) {
    this.#value = value;
  }

  get(): T {
    return this.#value;
  }

  set(value: T): void {
    if (Object.is(value, this.#value)) return;
    this.#value = value;
    for (const listener of [...this.#listeners]) listener();
  }

  /**
   * For a frequent change that few readers care about. `get()` returns it at once, but only
   * {@link whenCell} and the subscribers of {@link withQuietChanges} are notified.
   */
  setQuietly(value: T): void {
    this.#value = value;
    for (const listener of [...this.#quietListeners]) listener();
  }

  subscribe(listener: () => void, options?: SubscribeOptions): () => void {
    this.#listeners.add(listener);
    if (options?.includesQuiet) this.#quietListeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
      this.#quietListeners.delete(listener);
    };
  }
}

/** A view of the cell that also notifies of quiet changes. */
export function withQuietChanges<T>(cell: ReadableCell<T>): ReadableCell<T> {
  return {
    get: () => cell.get(),
    subscribe: (listener) => cell.subscribe(listener, { includesQuiet: true }),
  };
}

/** Resolves with the first value that passes `test`, including the current one. */
export function whenCell<T>(
  cell: ReadableCell<T>,
  test: (value: T) => boolean,
  { signal }: Abortable,
): Promise<T> {
  if (signal.aborted) return Promise.reject(signal.reason);
  if (test(cell.get())) return Promise.resolve(cell.get());
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const check = () => {
    if (test(cell.get())) resolve(cell.get());
  };
  const unsubscribe = cell.subscribe(check, { includesQuiet: true });
  const abort = () => reject(signal.reason);
  signal.addEventListener("abort", abort, { once: true });
  return promise.finally(() => {
    unsubscribe();
    signal.removeEventListener("abort", abort);
  });
}

/** A source of change notifications, such as a cell. */
export type Watchable = Pick<ReadableCell<unknown>, "subscribe">;

/** Passes on the changes of `sources` after which `isRelevant` returns true. */
export function filterChanges(sources: readonly Watchable[], isRelevant: () => boolean): Watchable {
  return {
    subscribe: (listener) => {
      const subscriptions = new DisposableStack();
      for (const source of sources)
        subscriptions.defer(source.subscribe(() => isRelevant() && listener()));
      return () => subscriptions.dispose();
    },
  };
}

/** Passes on the changes of `cell` that affect the selected parts, compared by identity. */
export function selectChanges<T>(
  cell: ReadableCell<T>,
  select: (value: T) => readonly unknown[],
): Watchable {
  return {
    subscribe: (listener) => {
      let parts = select(cell.get());
      return cell.subscribe(() => {
        const before = parts;
        parts = select(cell.get());
        if (parts.length !== before.length || parts.some((part, i) => part !== before[i]))
          listener();
      });
    },
  };
}

/** A signal that aborts with `signal`, or when a source changes. Disposal unsubscribes. */
export function abortOnChange(
  sources: readonly Watchable[],
  { signal }: Abortable,
): Abortable & Disposable {
  const controller = new AbortController();
  const subscriptions = new DisposableStack();
  subscriptions.use(onAbort(signal, () => controller.abort(signal.reason)));
  const abort = () => controller.abort(new Error("An input of the operation has changed."));
  for (const source of sources) subscriptions.defer(source.subscribe(abort));
  return { signal: controller.signal, [Symbol.dispose]: () => subscriptions.dispose() };
}
