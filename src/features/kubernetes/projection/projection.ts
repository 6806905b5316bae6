// Keeps a cache for each kind that clients have read recently.

import { selectChanges, withQuietChanges } from "../../../lib/cell.ts";
import { type Abortable, raceAbort } from "../../../lib/index.ts";
import { type ObjectName, objectsOfKind } from "../../../model/state/objects/stored-object.ts";
import type { Backend } from "../backend.ts";
import type { Resource, View } from "../resource.ts";
import { KindCache } from "./kind-cache.ts";
import { VersionCounter } from "./versions.ts";

/** A cache that nobody has read for this long is dropped. A watch reads more often. */
const idleMs = 300_000;
const recheckMs = 500;

type ActiveKind = {
  readonly cache: KindCache;
  readonly lifetime: AbortController;
  ready?: Promise<void> | undefined;
  /** What the cache was last updated from. */
  seen?: Pick<View, "state" | "observations"> | undefined;
  recheck?: Promise<void> | undefined;
  readAtMs: number;
};

/** Caches are updated when they are read, so a kind that nobody watches costs no CPU. */
export class Projection {
  readonly #backend: Backend;
  readonly #kinds = new Map<Resource, ActiveKind>();
  readonly #listeners = new Set<() => void>();
  #versions: VersionCounter;

  constructor(backend: Backend) {
    this.#backend = backend;
    this.#versions = new VersionCounter(backend.random);
  }

  get subscriberCount(): number {
    return this.#listeners.size;
  }

  /**
   * Calls `use` with a cache that matches the view. Neither may be kept for later. A caller that
   * needs `only` one object does not pay for the status of the others.
   */
  async read<T>(
    resource: Resource,
    { signal, only }: Abortable & { readonly only?: ObjectName },
    use: (cache: KindCache, view: View) => T,
  ): Promise<T> {
    if (this.#versions.isExhausted) {
      for (const { lifetime } of this.#kinds.values()) lifetime.abort();
      this.#versions = new VersionCounter(this.#backend.random);
    }
    const kind = this.#kinds.get(resource) ?? this.#activate(resource);
    kind.readAtMs = this.#backend.clock.monotonic();
    if (kind.ready !== undefined) await raceAbort(kind.ready, signal);
    const view = this.#backend.view();
    if (kind.seen?.state !== view.state || kind.seen.observations !== view.observations) {
      kind.cache.update({ ...view, recheck: () => this.#recheck(kind) }, only);
      kind.seen = only ? undefined : view;
    }
    return use(kind.cache, view);
  }

  /** Calls the listener whenever an object of this kind may have changed. */
  subscribe({ kind }: Resource, listener: () => void): Disposable {
    const stack = new DisposableStack();
    this.#listeners.add(listener);
    stack.defer(() => this.#listeners.delete(listener));
    stack.defer(this.#backend.state.subscribe(listener));
    const renewals = selectChanges(withQuietChanges(this.#backend.state), (state) => [
      objectsOfKind(state, kind),
      kind === "Pod" && state.podEdits,
    ]);
    stack.defer(renewals.subscribe(listener));
    stack.defer(this.#backend.observations.subscribe(listener));
    return stack;
  }

  #activate(resource: Resource): ActiveKind {
    const lifetime = new AbortController();
    const signal = AbortSignal.any([lifetime.signal, this.#backend.signal]);
    const cache = new KindCache(resource, this.#versions, this.#backend.logger);
    const kind: ActiveKind = { cache, lifetime, readAtMs: this.#backend.clock.monotonic() };
    this.#kinds.set(resource, kind);
    lifetime.signal.addEventListener("abort", () => this.#kinds.delete(resource));
    const ready = Promise.withResolvers<void>();
    const following = resource.derived?.follow?.(() => {
      ready.resolve();
      this.#invalidate(kind);
    }, signal);
    const end = () => lifetime.abort();
    kind.ready = following && Promise.race([ready.promise, following]);
    for (const each of [following, this.#whenIdle(kind, signal)]) each?.then(end, end);
    return kind;
  }

  #invalidate(kind: ActiveKind): void {
    kind.seen = undefined;
    for (const listener of this.#listeners) listener();
  }

  #recheck(kind: ActiveKind): void {
    kind.recheck ??= this.#backend.clock.sleep(recheckMs, { signal: kind.lifetime.signal }).then(
      () => {
        kind.recheck = undefined;
        this.#invalidate(kind);
      },
      () => undefined,
    );
  }

  async #whenIdle(kind: ActiveKind, signal: AbortSignal): Promise<void> {
    const { clock } = this.#backend;
    const remainingMs = () => kind.readAtMs + idleMs - clock.monotonic();
    while (remainingMs() > 0) await clock.sleep(remainingMs(), { signal });
  }
}
