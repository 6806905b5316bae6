// Takes this node's part of restore points, and deletes the copies that have to go.

import { existsSync } from "node:fs";
import { basename, join } from "node:path";
import { type Abortable, messageOf, whenCell } from "../../../../lib/index.ts";
import type { ClusterState } from "../../../../model/state/index.ts";
import {
  listAtRelease,
  listAwaitingSave,
} from "../../../../model/state/restore-points/progress.ts";
import {
  type RestorePoint,
  restorePointMaxAgeMs,
} from "../../../../model/state/restore-points/records.ts";
import { listChangeableData } from "../../../../model/state/restore-points/release-data.ts";
import { isBeingRestored } from "../../../../model/state/restore-points/retention.ts";
import type { Place, SaveReply, SaveStep } from "../../release-data/save-steps.ts";
import type { BackupDeps } from "../backup-deps.ts";
import { discardKept } from "../databases/kept-files.ts";
import { assessPlaces } from "./assess.ts";
import { listCopies, listStores, prefixOf, readRoom, removeEmptyStore } from "./point-store.ts";
import { SaveSession } from "./save-session.ts";

type Attempt = Abortable & { readonly session: SaveSession; readonly closed: Promise<void> };

const movedOn = "The release has moved on.";

export class NodePoints {
  readonly #deps: BackupDeps;
  /** By id. */
  readonly #attempts = new Map<string, Attempt>();

  constructor(deps: BackupDeps) {
    this.#deps = deps;
  }

  assess(places: readonly Place[], options: Abortable) {
    return assessPlaces(this.#deps, places, options);
  }

  async runStep(step: SaveStep, options: Abortable): Promise<SaveReply> {
    if (step.step === "stage") await this.#open(step.id, options);
    const attempt = this.#attempts.get(step.id);
    if (attempt === undefined)
      throw new Error(`The daemon of ${this.#deps.local.node} has restarted.`);
    const signal = AbortSignal.any([options.signal, attempt.signal]);
    return await attempt.session.run(step, { signal });
  }

  /** The attempt lasts for as long as its release names it, so a former leader overwrites nothing. */
  async #open(id: string, options: Abortable): Promise<void> {
    const deps = this.#deps;
    await deps.catchUp(options);
    // Their files can be reused once their threads have ended.
    for (const [other, { closed }] of this.#attempts)
      if (!isCurrent(deps.state.get(), other)) await closed;
    if (!isCurrent(deps.state.get(), id) || this.#attempts.has(id)) throw new Error(movedOn);
    const session = new SaveSession(deps, id, (other) => this.#attempts.has(other));
    const ended = new AbortController();
    const close = async () => {
      ended.abort(new Error(movedOn));
      await session[Symbol.asyncDispose]().catch((error: unknown) =>
        deps.logger.warn({ error: messageOf(error) }, "cannot end the copy for a restore point"),
      );
      this.#attempts.delete(id);
    };
    const closed = whenCell(deps.state, (state) => !isCurrent(state, id), deps).then(close, close);
    this.#attempts.set(id, { session, signal: ended.signal, closed });
  }

  /** Returns whether anything is left to watch. The files go first, since that needs no quorum. */
  async sweep(options: Abortable): Promise<boolean> {
    const { state, self, submit } = this.#deps;
    const own = (state.get().restorePoints ?? []).filter(({ data }) =>
      data.some(({ nodeId }) => nodeId === self),
    );
    const gone: RestorePoint[] = [];
    for (const point of own) if (await this.#deleteIfDue(point, options)) gone.push(point);
    await this.#deleteLeftovers(options);
    for (const { namespace, id } of gone)
      await submit({ kind: "drop_restore_point", namespace, id }, options);
    return own.length + listStores(this.#deps).length > 0;
  }

  async #deleteIfDue(point: RestorePoint, options: Abortable): Promise<boolean> {
    const { state, self, local, expiryClock, recordEvent } = this.#deps;
    const copied = point.data.filter(({ kind, nodeId }) => kind === "copy" && nodeId === self);
    const copies = copied.map(({ volume }) =>
      this.#listStoresOf(volume)
        .map((store) => join(store, point.id))
        .filter(existsSync),
    );
    const paths = copies.flat();
    const rooms = await Promise.all(paths.map((path) => readRoom(join(path, ".."))));
    const isExpired = point.atMs + restorePointMaxAgeMs <= expiryClock.now();
    // A later copy has taken its files, for lack of room.
    const isIncomplete = copies.some(({ length }) => length === 0);
    if (!isExpired && !isIncomplete && rooms.every((room) => room >= 0)) return false;
    // Nothing may be awaited between this check and the deletion.
    if (isBeingRestored(state.get(), point) && !isIncomplete) return false;
    await discardKept(paths, options);
    if (!isExpired && paths.length > 0)
      recordEvent(
        "RestorePointDeleted",
        copied[0]?.volume ?? "",
        `The restore point of release ${point.release} of ${point.namespace} was deleted, because a disk of ${local.node} was nearly full.`,
      );
    return true;
  }

  /** A copy that no restore point names stays for a release that can reuse it, if there is room. */
  async #deleteLeftovers(options: Abortable): Promise<void> {
    for (const store of listStores(this.#deps)) {
      const isLow = existsSync(store) && (await readRoom(store)) < 0;
      const state = this.#deps.state.get();
      const isOwn = ({ volume }: { readonly volume: string }) =>
        basename(store).startsWith(prefixOf(volume));
      const saving = listAwaitingSave(state).filter((release) =>
        listChangeableData(state, listAtRelease(state, release)).some(isOwn),
      );
      if (saving.length > 0 && !isLow) continue;
      const needed = [
        ...(state.restorePoints ?? []).filter(({ data }) => data.some(isOwn)).map(({ id }) => id),
        // Its last step may be done, and its entry on the way.
        ...saving.filter(({ data }) => data.phase !== "staging").map(({ data }) => data.id),
      ];
      const leftovers = listCopies(store).filter((id) => !needed.includes(id));
      await discardKept(
        leftovers.map((id) => join(store, id)),
        options,
      );
      const isUnused = needed.length === 0 && listAwaitingSave(this.#deps.state.get()).length === 0;
      if (isUnused && listCopies(store).length === 0) removeEmptyStore(store);
    }
  }

  #listStoresOf(volume: string): readonly string[] {
    return listStores(this.#deps).filter((store) => basename(store).startsWith(prefixOf(volume)));
  }
}

function isCurrent(state: ClusterState, id: string): boolean {
  return listAwaitingSave(state).some(({ data }) => data.id === id);
}
