// Detects that another client changed or removed a service during the wait for its rollout.

import type { Change, ServiceView } from "../../api/contract/index.ts";
import { ServiceError } from "./errors.ts";

/** An accepted service that appears in no view for this long is presumed removed. */
const unseenTimeoutMs = 10_000;

/** The requested replica count, and the log index at which it was committed. */
export type ScaleTarget = { readonly replicas: number; readonly index: number };

/** Compares service views with the accepted changes, and throws a `conflict` if they diverge. */
export class ConflictWatch {
  readonly #names: ReadonlySet<string>;
  readonly #seen = new Set<string>();
  readonly #seenStarted = new Set<string>();
  readonly #revisions: Map<string, number>;
  #unseenSinceMs: number | undefined;

  constructor(names: ReadonlySet<string>, changes: readonly Change[]) {
    this.#names = names;
    this.#revisions = new Map(
      changes.flatMap(({ name, revision }) =>
        revision === undefined ? [] : [[name, revision] as const],
      ),
    );
  }

  /** Whether the view shows every accepted change. A node that lags behind shows an older state. */
  isCurrent(services: readonly ServiceView[]): boolean {
    const gone = [...this.#names].find(
      (name) => this.#seen.has(name) && !services.some((each) => each.name === name),
    );
    if (gone !== undefined) throw conflictError(gone, "removed");
    for (const each of services) if (this.#showsChange(each)) this.#seen.add(each.name);
    return this.#seen.isSupersetOf(this.#names);
  }

  /** Fails if a change never appears and a fresh read does not show it either. */
  async checkUnseen(nowMs: number, read: () => Promise<readonly ServiceView[]>): Promise<void> {
    this.#unseenSinceMs ??= nowMs;
    if (nowMs - this.#unseenSinceMs <= unseenTimeoutMs) return;
    this.#unseenSinceMs = nowMs;
    const shown = (await read()).filter((each) => this.#showsChange(each));
    const [gone] = this.#names.difference(new Set(shown.map(({ name }) => name)));
    if (gone !== undefined) throw conflictError(gone, "removed");
  }

  #showsChange({ name, revision }: ServiceView): boolean {
    return revision >= (this.#revisions.get(name) ?? 0);
  }

  /**
   * Returns the revision being followed. If the first view shows a rollback, that added one
   * revision.
   */
  followedRevision({ name, revision, rollout }: ServiceView): number {
    return this.#revisions.get(name) ?? (rollout === "rolled_back" ? revision - 1 : revision);
  }

  compare(services: readonly ServiceView[]): void {
    for (const { namespace, name, revision, spec } of services) {
      if (spec.isStopped !== true) this.#seenStarted.add(name);
      else if (this.#seenStarted.has(name)) throw conflictError(name, "stopped");
      const followed = this.#revisions.get(name) ?? revision;
      this.#revisions.set(name, followed);
      if (revision <= followed) continue;
      const what = `${name} was changed by another command: it is now at revision ${revision}, and this command was waiting for revision ${followed}. See: skein history ${namespace}/${name}`;
      throw new ServiceError(name, "conflict", what);
    }
  }

  /** A replica count applies to any revision, so only another count is a conflict. */
  compareReplicas(services: readonly ServiceView[], { replicas, index }: ScaleTarget): void {
    const changed = services.find(
      ({ desired, completed, version }) => desired + completed !== replicas && version > index,
    );
    if (changed === undefined) return;
    const { name, desired, completed, spec } = changed;
    const action = `scaled to ${desired + completed}`;
    throw conflictError(name, spec.isStopped === true ? "stopped" : action);
  }
}

function conflictError(name: string, what: string): ServiceError {
  return new ServiceError(
    name,
    "conflict",
    `${name} was ${what} by another command. See: skein events`,
  );
}
